package dissect

import (
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// rule cites a requirement in the MQTT 5.0 and 3.1.1 standards, by its statement number or else by its section. MQTT
// 3.1 has no numbered statements, so the equivalent 3.1.1 citation is used for it.
type rule struct{ v5, v3 string }

func (r rule) of(v packet.Version) string {
	if v >= packet.V5 {
		return r.v5
	}
	return strings.Replace(r.v3, "[MQTT3-", "[MQTT-", 1)
}

var (
	ruleType     = rule{"section 2.1.2", "section 2.2.1"}
	ruleLength   = rule{"section 2.1.4", "section 2.2.3"}
	ruleVarint   = rule{"section 1.5.5", "section 2.2.3"}
	ruleMinimal  = rule{"[MQTT-1.5.5-1]", "section 2.2.3"}
	ruleUTF8     = rule{"[MQTT-1.5.4-1]", "[MQTT3-1.5.3-1]"}
	ruleNull     = rule{"[MQTT-1.5.4-2]", "[MQTT3-1.5.3-2]"}
	ruleID       = rule{"[MQTT-2.2.1-3]", "[MQTT3-2.3.1-1]"}
	ruleAckID    = rule{"[MQTT-2.2.1-5]", "[MQTT3-2.3.1-6]"}
	ruleSubackID = rule{"[MQTT-2.2.1-6]", "[MQTT3-2.3.1-7]"}
	ruleWildcard = rule{"[MQTT-3.3.2-2]", "[MQTT3-3.3.2-2]"}
	ruleEmpty    = rule{"[MQTT-4.7.3-1]", "[MQTT3-4.7.3-1]"}
)

// flagRule returns the rule for the flags in the first byte.
func flagRule(t packet.Type) rule {
	switch t {
	case packet.PUBREL:
		return rule{"[MQTT-3.6.1-1]", "[MQTT3-3.6.1-1]"}
	case packet.SUBSCRIBE:
		return rule{"[MQTT-3.8.1-1]", "[MQTT3-3.8.1-1]"}
	case packet.UNSUBSCRIBE:
		return rule{"[MQTT-3.10.1-1]", "[MQTT3-3.10.1-1]"}
	case packet.DISCONNECT:
		return rule{"[MQTT-3.14.1-1]", "[MQTT3-3.14.1-1]"}
	case packet.AUTH:
		return rule{"[MQTT-3.15.1-1]", "section 2.2.1"}
	}
	return rule{"[MQTT-2.1.3-1]", "[MQTT3-2.2.2-1]"}
}

// reasonRule returns the rule for the reason codes of a packet.
func reasonRule(t packet.Type) rule {
	switch t {
	case packet.CONNACK:
		return rule{"[MQTT-3.2.2-8]", "section 3.2.2.3"}
	case packet.PUBACK:
		return rule{"[MQTT-3.4.2-1]", ""}
	case packet.PUBREC:
		return rule{"[MQTT-3.5.2-1]", ""}
	case packet.PUBREL:
		return rule{"[MQTT-3.6.2-1]", ""}
	case packet.PUBCOMP:
		return rule{"[MQTT-3.7.2-1]", ""}
	case packet.SUBACK:
		return rule{"[MQTT-3.9.3-2]", "[MQTT3-3.9.3-2]"}
	case packet.UNSUBACK:
		return rule{"[MQTT-3.11.3-2]", ""}
	case packet.DISCONNECT:
		return rule{"[MQTT-3.14.2-1]", ""}
	}
	return rule{"[MQTT-3.15.2-1]", ""}
}

// propertyRule returns the section of the standard that defines the properties of a packet type. Type 0 stands for the
// will.
func propertyRule(t packet.Type) rule {
	sections := [...]string{
		"3.1.3.2", "3.1.2.11", "3.2.2.3", "3.3.2.3", "3.4.2.2", "3.5.2.2", "3.6.2.2", "3.7.2.2",
		"3.8.2.1", "3.9.2.1", "3.10.2.1", "3.11.2.1", "", "", "3.14.2.2", "3.15.2.2",
	}
	return rule{v5: "section " + sections[t]}
}
