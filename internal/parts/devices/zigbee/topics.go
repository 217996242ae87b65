package zigbee

import (
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
)

// The topics of zigbee2mqtt. A base topic ends with a slash.
const (
	DefaultBase        = "zigbee2mqtt/"
	StateTopic         = "bridge/state"   // after the base topic
	ListTopic          = "bridge/devices" // after the base topic
	AvailabilitySuffix = "/availability"  // after the topic of a device
)

// maxTopic limits the bytes of a base topic and of a device's name.
const maxTopic = 256

// BaseOf extracts the base topic of zigbee2mqtt from the topic of its will. It returns "" for any other will.
func BaseOf(will string) string {
	if !strings.HasSuffix(will, "/"+StateTopic) || len(will) > maxTopic {
		return ""
	}
	return strings.Clone(strings.TrimSuffix(will, StateTopic))
}

// OwnsTopic reports whether a topic belongs to a gateway whose own list describes its devices.
func OwnsTopic(b *broker.Broker, name string) bool {
	const deepestBase = 4
	end := 0
	for range deepestBase {
		slash := strings.IndexByte(name[end:], '/')
		if slash < 0 {
			break
		}
		end += slash + 1
		if b.RetainedLevel(name[:end]+ListTopic).Message != nil {
			return true
		}
	}
	return false
}
