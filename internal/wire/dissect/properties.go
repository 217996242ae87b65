package dissect

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// properties reads a section of properties and returns their identifiers. Type 0 stands for the will. Versions before
// 5.0 have no such section.
func (d *dissector) properties(t packet.Type) (found []packet.PropID) {
	if d.v < packet.V5 {
		return nil
	}
	name := "Property Length"
	if t == 0 {
		name = "Will Property Length"
	}
	n := int(d.varint(name))
	if d.fault != nil {
		return nil
	}
	if d.at+n > d.end {
		d.fail(d.at, ruleLength, "the packet ends inside the properties")
		return nil
	}
	outer := d.end
	d.end = d.at + n
	d.level++
	for d.fault == nil && d.at < d.end {
		at := d.at
		id := packet.PropID(d.b[at])
		d.at++
		repeatable := id == packet.PropUser || (id == packet.PropSubscriptionID && t == packet.PUBLISH)
		switch {
		case !id.Allowed(t):
			d.fail(at, rule{v5: "section 2.2.2.2"}, "%v: not allowed here", id)
		case slices.Contains(found, id) && !repeatable:
			d.fail(at, propertyRule(t), "%v: given more than once", id)
		default:
			d.property(at, id, t)
			if !slices.Contains(found, id) {
				found = append(found, id)
			}
		}
	}
	d.level--
	d.end = outer
	if d.fault != nil {
		d.at = d.end
	}
	return found
}

// property reads the value of a property whose identifier has already been read. The first argument is the identifier's
// offset, so that the resulting field can cover both identifier and value.
func (d *dissector) property(at int, id packet.PropID, t packet.Type) {
	name := id.String()
	first := len(d.fields)
	switch id {
	case packet.PropPayloadFormat, packet.PropRequestProblemInfo, packet.PropRequestResponseInfo, packet.PropMaximumQoS,
		packet.PropRetainAvailable, packet.PropWildcardAvailable, packet.PropSubIDAvailable, packet.PropSharedAvailable:
		if v := d.number(1, name, numberMeaning(id)); v > 1 {
			d.fail(at, propertyRule(t), "%s: %d, only 0 and 1 are allowed", name, v)
		}
	case packet.PropServerKeepAlive, packet.PropReceiveMaximum, packet.PropTopicAliasMaximum, packet.PropTopicAlias:
		v := d.number(2, name, numberMeaning(id))
		if v == 0 && id == packet.PropTopicAlias {
			d.fail(at, rule{v5: "[MQTT-3.3.2-8]"}, "%s: 0", name)
		} else if v == 0 && id == packet.PropReceiveMaximum {
			d.fail(at, propertyRule(t), "%s: 0", name)
		}
	case packet.PropMessageExpiry, packet.PropSessionExpiry, packet.PropWillDelay, packet.PropMaximumPacketSize:
		if v := d.number(4, name, numberMeaning(id)); v == 0 && id == packet.PropMaximumPacketSize {
			d.fail(at, propertyRule(t), "%s: 0", name)
		}
	case packet.PropSubscriptionID:
		if v := d.varint(name); v == 0 {
			d.fail(at, propertyRule(t), "%s: 0", name)
		}
	case packet.PropCorrelationData, packet.PropAuthData:
		d.binary(name, id == packet.PropAuthData)
	case packet.PropUser:
		d.userProperty(at, t)
	default:
		v := d.text(name)
		if id == packet.PropResponseTopic && v == "" {
			d.fail(at, ruleEmpty, "%s: empty", name)
		} else if id == packet.PropResponseTopic && strings.ContainsAny(v, "+#") {
			d.fail(at, rule{v5: "[MQTT-3.3.2-14]"}, "%s: contains a wildcard", name)
		}
	}
	if len(d.fields) > first {
		f := &d.fields[first]
		f.Size += f.At - at
		f.At = at
	}
}

// userProperty reads a pair of texts as one field.
func (d *dissector) userProperty(at int, t packet.Type) {
	name := packet.PropUser.String()
	start := len(d.fields)
	key := d.text(name)
	value := d.text(name)
	d.fields = d.fields[:start]
	if d.fault != nil {
		return
	}
	d.add(at, name, fmt.Sprintf("%q = %q", key, value), "")
	d.fields[start].Secret = (MayHoldSecrets(t) || t == 0) && secretName(key)
}

// secretName reports whether a user property of this name probably holds a password or a token.
func secretName(key string) bool {
	key = strings.ToLower(key)
	return slices.ContainsFunc([]string{"password", "passwd", "token", "secret", "authorization", "api-key", "apikey", "api_key"},
		func(s string) bool { return strings.Contains(key, s) })
}

// numberMeaning returns a function that describes the value of a numeric property, or nil if the value needs no
// description.
func numberMeaning(id packet.PropID) func(uint32) string {
	switch id {
	case packet.PropMessageExpiry, packet.PropWillDelay, packet.PropServerKeepAlive:
		return seconds
	case packet.PropSessionExpiry:
		return func(n uint32) string {
			if n == math.MaxUint32 {
				return "never"
			}
			return seconds(n)
		}
	case packet.PropMaximumPacketSize:
		return func(n uint32) string { return phrase.Count(n, "byte") }
	case packet.PropPayloadFormat:
		return func(n uint32) string { return [...]string{"unspecified bytes", "UTF-8 text"}[min(n, 1)] }
	case packet.PropRetainAvailable, packet.PropWildcardAvailable, packet.PropSubIDAvailable, packet.PropSharedAvailable,
		packet.PropRequestProblemInfo, packet.PropRequestResponseInfo:
		return func(n uint32) string { return [...]string{"no", "yes"}[min(n, 1)] }
	}
	return nil
}
