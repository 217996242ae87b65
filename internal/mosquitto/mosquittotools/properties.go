package mosquittotools

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// properties are the properties set with -D, by packet.
type properties struct {
	connect     connectProperties
	publish     client.Message
	will        packet.Will
	subscribe   []packet.UserProperty
	unsubscribe []packet.UserProperty
	disconnect  packet.Disconnect

	subscriptionID uint32
}

type connectProperties struct {
	receiveMaximum uint16
	maxPacket      uint32
	aliasMaximum   uint16
	user           []packet.UserProperty
	auth           authentication
}

// authentication is an enhanced authentication with one step: a method, and data for the CONNECT.
type authentication struct {
	method string
	data   []byte
}

func (a authentication) Method() string                        { return a.method }
func (a authentication) Start(context.Context) ([]byte, error) { return a.data, nil }
func (a authentication) Finish(context.Context, []byte) error  { return nil }
func (a authentication) Continue(context.Context, []byte) ([]byte, error) {
	return nil, errors.New("the server asks for another step of the authentication")
}

// property is an MQTT property given with -D. Numeric values are parsed like atoi in C.
type property struct {
	name  string
	value string
	key   string // of a user property
}

func (p property) number() uint32 {
	n, _ := leadingInt64(p.value)
	return uint32(n)
}

// addProperty parses `-D command name value`, or for a user property `-D command user-property key value`, and returns
// the number of words.
func (s *settings) addProperty(args []string) (words int, err error) {
	if len(args) < 4 || (args[2] == "user-property" && len(args) < 5) {
		return 0, misusef("%s needs a command, a property and its value", args[0])
	}
	p := property{name: args[2], value: args[3]}
	words = 4
	if p.name == "user-property" {
		p.key = args[3]
		p.value = args[4]
		words = 5
	}
	s.version = packet.V5
	known, ok := s.applyProperty(strings.ToLower(args[1]), p)
	switch {
	case !known:
		return 0, misusef("%s: there is no command '%s'", args[0], args[1])
	case !ok:
		return 0, misusef("%s: %s has no property '%s'", args[0], args[1], p.name)
	}
	return words, nil
}

// applyProperty sets property p for the packet type named by command, such as "connect". The first result reports
// whether the packet type is known. The second result reports whether that packet type accepts the property.
func (s *settings) applyProperty(command string, p property) (known, ok bool) {
	d := &s.properties
	switch command {
	case "connect":
		return true, s.setConnect(p)
	case "publish":
		return true, p.name == "topic-alias" || setMessage(&d.publish, p) // the client assigns aliases itself
	case "will":
		if p.name == "will-delay-interval" {
			d.will.Delay = p.number()
			return true, true
		}
		return true, setMessage(&d.will.Message, p)
	case "subscribe":
		if p.name == "subscription-identifier" {
			d.subscriptionID = p.number()
			return true, true
		}
		return true, addUser(&d.subscribe, p)
	case "unsubscribe":
		return true, addUser(&d.unsubscribe, p)
	case "disconnect":
		switch p.name {
		case "session-expiry-interval":
			d.disconnect.SessionExpiry = p.number()
			d.disconnect.HasSessionExpiry = true
			return true, true
		case "reason-string":
			d.disconnect.ReasonString = p.value
			return true, true
		}
		return true, addUser(&d.disconnect.User, p)
	case "auth", "puback", "pubrec", "pubrel", "pubcomp": // accepted, but no tool sends these packets
		return true, true
	}
	return false, false
}

func addUser(user *[]packet.UserProperty, p property) bool {
	if p.name == "user-property" {
		*user = append(*user, packet.UserProperty{Key: p.key, Value: p.value})
	}
	return p.name == "user-property"
}

func (s *settings) setConnect(p property) bool {
	c := &s.properties.connect
	switch p.name {
	case "session-expiry-interval":
		s.expiry = time.Duration(p.number()) * time.Second
		s.hasExpiry = true
		if p.number() == 1<<32-1 {
			s.expiry = -1
		}
	case "receive-maximum":
		c.receiveMaximum = uint16(p.number())
	case "maximum-packet-size":
		c.maxPacket = p.number()
	case "topic-alias-maximum":
		c.aliasMaximum = uint16(p.number())
	case "request-problem-information", "request-response-information": // the client always requests both
	case "authentication-method":
		c.auth.method = p.value
	case "authentication-data":
		c.auth.data = []byte(p.value)
	default:
		return addUser(&c.user, p)
	}
	return true
}

func setMessage(m *client.Message, p property) bool {
	switch p.name {
	case "payload-format-indicator":
		m.PayloadFormat = byte(p.number() & 1)
	case "message-expiry-interval":
		m.Expiry = p.number()
		m.HasExpiry = true
	case "content-type":
		m.ContentType = p.value
	case "response-topic":
		m.ResponseTopic = p.value
	case "correlation-data":
		m.Correlation = []byte(p.value)
	default:
		return addUser(&m.User, p)
	}
	return true
}
