// Package messagerule implements the setting `messages`, which gives the messages of some topics a default expiry or
// user properties that name their sender, or tracks them.
package messagerule

import (
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// The user properties of a stamp.
const (
	userProperty     = "myelin-user"
	clientProperty   = "myelin-client"
	receivedProperty = "myelin-received"
)

// Rule is one entry of the setting.
type Rule struct {
	Topics []string `key:"topics"`
	Stamp  bool     `key:"stamp"`
	Track  bool     `key:"track"`
	Latest bool     `key:"latest"`                                 // it needs Track
	Expire uint32   `key:"expire,seconds" range:"1s..4294967295s"` // 0: none
}

// List holds the rules in the order of the file.
type List []Rule

// Find returns the first rule that matches a topic name. It returns nil if no rule matches, or if that rule changes
// nothing.
func (l List) Find(name string) *Rule {
	for i := range l {
		r := &l[i]
		if !r.matches(name) {
			continue
		}
		if !r.Stamp && !r.Track && r.Expire == 0 {
			return nil
		}
		return r
	}
	return nil
}

func (r *Rule) matches(name string) bool {
	for _, filter := range r.Topics {
		if topic.Match(filter, name) {
			return true
		}
	}
	return false
}

// Origin is the content of a stamp. An empty name is left out.
type Origin struct {
	User, Client string
	Millis       int64 // Unix time
}

// Apply changes m as the rule says. It may overwrite the elements of m.User.
func (r *Rule) Apply(m *packet.Message, from Origin) {
	if r.Expire > 0 && !m.HasExpiry {
		m.Expiry = r.Expire
		m.HasExpiry = true
	}
	if !r.Stamp {
		return
	}
	stamp := [...]packet.UserProperty{
		{Key: userProperty, Value: from.User},
		{Key: clientProperty, Value: from.Client},
		{Key: receivedProperty, Value: strconv.FormatInt(from.Millis, 10)},
	}
	m.User = slices.Grow(m.User, len(stamp))
	for _, own := range stamp {
		// A subscriber may look a name up without regard to case. The other properties keep their order.
		// [MQTT-3.3.2-18]
		m.User = slices.DeleteFunc(m.User, func(u packet.UserProperty) bool { return strings.EqualFold(u.Key, own.Key) })
		if own.Value != "" {
			m.User = append(m.User, own)
		}
	}
}
