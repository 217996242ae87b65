package inspect

import (
	"bytes"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// Facts holds the variables of a filter expression. A variable that also exists in probe assertions has the same
// meaning there.
type Facts struct {
	Type    string            `expr:"type"`    // such as PUBLISH
	From    string            `expr:"from"`    // "client" or "server"
	Client  string            `expr:"client"`  // client identifier
	Address string            `expr:"address"` // of the client, with its port
	Version string            `expr:"version"` // such as "5.0"
	Length  int               `expr:"length"`  // of the packet in bytes
	ID      int               `expr:"id"`      // packet identifier
	Topic   string            `expr:"topic"`
	QoS     int               `expr:"qos"`
	Retain  bool              `expr:"retain"`
	Dup     bool              `expr:"dup"`
	Payload any               `expr:"payload"` // decoded if it is JSON, otherwise text
	Text    string            `expr:"text"`    // the payload as text
	Size    int               `expr:"size"`    // of the payload in bytes
	User    map[string]string `expr:"user"`    // user properties of a PUBLISH
	Filters []string          `expr:"filters"` // of SUBSCRIBE and UNSUBSCRIBE
	Reason  int               `expr:"reason"`  // the highest reason code
	Failed  bool              `expr:"failed"`  // a reason code is an error
	Invalid bool              `expr:"malformed"`

	// The packet types, so that they can be written without quotation marks.
	CONNECT     string `expr:"CONNECT"`
	CONNACK     string `expr:"CONNACK"`
	PUBLISH     string `expr:"PUBLISH"`
	PUBACK      string `expr:"PUBACK"`
	PUBREC      string `expr:"PUBREC"`
	PUBREL      string `expr:"PUBREL"`
	PUBCOMP     string `expr:"PUBCOMP"`
	SUBSCRIBE   string `expr:"SUBSCRIBE"`
	SUBACK      string `expr:"SUBACK"`
	UNSUBSCRIBE string `expr:"UNSUBSCRIBE"`
	UNSUBACK    string `expr:"UNSUBACK"`
	PINGREQ     string `expr:"PINGREQ"`
	PINGRESP    string `expr:"PINGRESP"`
	DISCONNECT  string `expr:"DISCONNECT"`
	AUTH        string `expr:"AUTH"`
}

// withTypes returns Facts in which only the constants for the packet types are set.
func withTypes() Facts {
	return Facts{
		CONNECT: "CONNECT", CONNACK: "CONNACK", PUBLISH: "PUBLISH", PUBACK: "PUBACK", PUBREC: "PUBREC", PUBREL: "PUBREL",
		PUBCOMP: "PUBCOMP", SUBSCRIBE: "SUBSCRIBE", SUBACK: "SUBACK", UNSUBSCRIBE: "UNSUBSCRIBE", UNSUBACK: "UNSUBACK",
		PINGREQ: "PINGREQ", PINGRESP: "PINGRESP", DISCONNECT: "DISCONNECT", AUTH: "AUTH",
	}
}

// Filter selects packets with an expression such as `type == PUBLISH && topic startsWith "home/"`.
type Filter struct {
	// Warn, if set, is called once, for the first packet that fails to match because it has a string where the
	// expression expects a number.
	Warn func(text string)

	warned    bool
	condition *expression.Condition
	payload   bool // the expression looks into the payload
}

// NewFilter compiles an expression.
func NewFilter(source string) (*Filter, error) {
	c, err := expression.NewCondition(source, Facts{}, nil)
	if err != nil {
		return nil, err
	}
	return &Filter{condition: c, payload: strings.Contains(source, "payload") || strings.Contains(source, "text")}, nil
}

// Match reports whether the expression is true for a packet. It is false if the expression needs something that the
// packet does not have, such as a field of a JSON payload.
func (f *Filter) Match(x *wire.Packet) bool {
	yes, err := f.condition.Holds(f.facts(x))
	if f.Warn != nil && !f.warned && expression.NeedsFloat(err) {
		f.warned = true
		f.Warn("the filter leaves out packets for which it fails: " + err.Error())
	}
	return err == nil && yes
}

func (f *Filter) facts(x *wire.Packet) Facts {
	v := withTypes()
	v.Type = x.Type().String()
	v.From = wire.Side(x.FromClient)
	v.Version = x.Version.String()
	v.Length = x.Size
	v.Invalid = x.Fault != nil
	v.Client = x.Conversation.ID
	v.Address = x.Conversation.Client.String()
	v.ID = int(identifier(x.Decoded))
	v.Filters = filters(x.Decoded)
	for _, r := range reasons(x.Decoded) {
		v.Reason = max(v.Reason, int(r))
		v.Failed = v.Failed || r.Failed()
	}
	if m, ok := x.Decoded.(*packet.Publish); ok {
		v.Topic = string(m.Topic())
		v.QoS = int(m.QoS())
		v.Retain = m.Retain()
		v.Dup = m.Dup()
		v.Size = len(m.Payload()) + x.Size - len(x.Bytes)
		for key, value := range m.User() {
			if v.User == nil {
				v.User = map[string]string{}
			}
			v.User[string(key)] = string(value)
		}
		if f.payload {
			v.Text = string(m.Payload())
			v.Payload = decodedPayload(m.Payload())
		}
	}
	return v
}

// decodedPayload returns the decoded value of a JSON payload. If the payload is not JSON, or exceeds the limits of
// reading.Decode, it returns the payload as a string.
func decodedPayload(b []byte) any {
	if first := bytes.TrimLeft(b, " \t\r\n"); len(first) == 0 || !bytes.ContainsRune([]byte(`{["-0123456789tfn`), rune(first[0])) {
		return string(b)
	}
	v, err := reading.Decode(b)
	if err != nil {
		return string(b)
	}
	return v
}
