package cli

import (
	"math"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// messageProperties adds flags for the MQTT 5 properties of m. Each flag name starts with prefix, such as "will-".
func (g FlagGroup) messageProperties(m *packet.Message, prefix string) {
	g.Text(&m.ContentType, prefix+"content-type", "", "content `type` of the payload, such as application/json")
	g.Text(&m.ResponseTopic, prefix+"response-topic", "", "response `topic`")
	g.add(&value{kind: "text", set: func(s string) error {
		m.Correlation = []byte(s)
		return nil
	}}, prefix+"correlation", "", "correlation data for responses")
	g.add(&value{kind: "seconds", set: func(s string) error {
		d, err := wholeSeconds(math.MaxUint32)(s)
		m.Expiry = uint32(d / time.Second)
		m.HasExpiry = true
		return err
	}}, prefix+"message-expiry", "", "how long the server keeps the message for offline clients")
	g.add(wordValue(&m.PayloadFormat, parsePayloadFormat, "text", "bytes"), prefix+"payload-format", "", "text: the payload is UTF-8")
	List(g, &m.User, "NAME=VALUE", parseUser, prefix+"user-property", "", "user property; can be repeated")
}

func parsePayloadFormat(s string) (byte, error) {
	switch strings.ToLower(s) {
	case "text", "1":
		return 1, nil
	case "bytes", "0":
		return 0, nil
	}
	return 0, Expected("text or bytes", s)
}

// checkTopic returns an error if the value of a flag is not a topic name.
func checkTopic(name, flag string) error {
	if topic.ValidName([]byte(name)) {
		return nil
	}
	return misuse("use a topic such as home/kitchen; only subscriptions can contain + and #",
		"%s: %q is not a valid topic for publishing", flag, name)
}
