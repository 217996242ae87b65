package mosquittotools

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// value is a JSON value, printed like mosquitto_sub does: an object, an array, or literal text.
type value struct {
	kind    byte // { or [; 0: text
	text    []byte
	names   []string // of an object's values
	members []value
}

func textValue(s string) value {
	b := []byte{'"'}
	for _, c := range []byte(s) {
		if at := bytes.IndexByte([]byte("\"\\\b\f\n\r\t"), c); at >= 0 {
			b = append(b, '\\', `"\bfnrt`[at])
		} else if c < ' ' {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return value{text: append(b, '"')}
}

func numberValue[T int | uint32](n T) value { return value{text: strconv.AppendInt(nil, int64(n), 10)} }

// floatValue formats n with 15 significant digits, or with 17 if 15 would lose precision.
func floatValue(n float64) value {
	text := strconv.AppendFloat(nil, n, 'g', 15, 64)
	if again, err := strconv.ParseFloat(string(text), 64); err != nil || again != n {
		text = strconv.AppendFloat(nil, n, 'g', 17, 64)
	}
	return value{text: text}
}

func (v *value) set(name string, x value) {
	v.names = append(v.names, name)
	v.members = append(v.members, x)
}

// append adds the value, on one line or indented with tabs.
func (v value) append(b []byte, pretty bool, depth int) []byte {
	switch v.kind {
	case 0:
		return append(b, v.text...)
	case '[':
		b = append(b, '[')
		for i, x := range v.members {
			if i > 0 && pretty {
				b = append(b, ", "...)
			} else if i > 0 {
				b = append(b, ',')
			}
			b = x.append(b, pretty, depth+1)
		}
		return append(b, ']')
	}
	line := func(tabs int) {
		if pretty {
			b = append(append(b, '\n'), bytes.Repeat([]byte("\t"), tabs)...)
		}
	}
	b = append(b, '{')
	for i, x := range v.members {
		if i > 0 {
			b = append(b, ',')
		}
		line(depth + 1)
		b = append(append(b, textValue(v.names[i]).text...), ':')
		if pretty {
			b = append(b, '\t')
		}
		b = x.append(b, pretty, depth+1)
	}
	line(depth)
	return append(b, '}')
}

// describeMessage returns the JSON object that %j prints for a message. If parsed is true, as for %J, the payload is
// embedded as JSON, and ok reports whether it was valid.
func describeMessage(m *client.Received, parsed bool) (v value, ok bool) {
	v.kind = '{'
	v.set("tst", textValue(m.At.Format("2006-01-02T15:04:05.000000Z-0700")))
	v.set("topic", textValue(m.Topic))
	v.set("qos", numberValue(int(m.QoS)))
	v.set("retain", value{text: show.AppendNumber(nil, m, 'r')})
	v.set("payloadlen", numberValue(len(m.Payload)))
	if m.QoS > 0 {
		v.set("mid", numberValue(int(m.PacketID)))
	}
	if p := describeProperties(m); len(p.members) > 0 {
		v.set("properties", p)
	}
	payload := textValue(string(m.Payload))
	switch {
	case len(m.Payload) == 0:
		payload = value{text: []byte("null")}
	case parsed && !json.Valid(m.Payload):
		return v, false
	case parsed:
		var err error
		if payload, err = decode(json.NewDecoder(bytes.NewReader(m.Payload))); err != nil {
			return v, false
		}
	}
	v.set("payload", payload)
	return v, true
}

func describeProperties(m *client.Received) value {
	p := value{kind: '{'}
	if m.PayloadFormat != 0 {
		p.set("payload-format-indicator", numberValue(int(m.PayloadFormat)))
	}
	for _, t := range []struct{ name, text string }{
		{"content-type", m.ContentType}, {"response-topic", m.ResponseTopic}, {"correlation-data", string(m.Correlation)},
	} {
		if t.text != "" {
			p.set(t.name, textValue(t.text))
		}
	}
	if len(m.User) > 0 {
		user := value{kind: '{'}
		for _, u := range m.User {
			user.set(u.Key, textValue(u.Value))
		}
		p.set("user-properties", user)
	}
	if len(m.SubscriptionIDs) > 0 {
		p.set("subscription-identifier", numberValue(m.SubscriptionIDs[0]))
	}
	if m.HasExpiry {
		p.set("message-expiry-interval", numberValue(m.Expiry))
	}
	return p
}

// decode reads a JSON value and keeps the order of members.
func decode(d *json.Decoder) (v value, err error) {
	token, err := d.Token()
	if err != nil {
		return v, err
	}
	switch token := token.(type) {
	case string:
		return textValue(token), nil
	case float64:
		return floatValue(token), nil
	case bool:
		return value{text: strconv.AppendBool(nil, token)}, nil
	case nil:
		return value{text: []byte("null")}, nil
	case json.Delim:
		v.kind = byte(token)
	}
	for d.More() {
		if v.kind == '{' {
			name, err := d.Token()
			if err != nil {
				return v, err
			}
			v.names = append(v.names, name.(string))
		}
		x, err := decode(d)
		if err != nil {
			return v, err
		}
		v.members = append(v.members, x)
	}
	_, err = d.Token() // the end of it
	return v, err
}
