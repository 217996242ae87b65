package dissect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// body reads what follows the fixed header.
func (d *dissector) body() {
	switch d.t {
	case packet.CONNECT:
		d.connect()
	case packet.CONNACK:
		d.connack()
	case packet.PUBLISH:
		d.publish()
	case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
		d.identifier()
		d.reasonAndProperties()
	case packet.SUBSCRIBE:
		d.subscribe()
	case packet.UNSUBSCRIBE:
		d.unsubscribe()
	case packet.SUBACK, packet.UNSUBACK:
		d.suback()
	case packet.DISCONNECT:
		d.reasonAndProperties()
	case packet.AUTH:
		d.auth()
	}
}

func (d *dissector) publish() {
	at := d.at
	topic := d.text("Topic Name")
	if strings.ContainsAny(topic, "+#") {
		d.fail(at, ruleWildcard, "Topic Name: contains a wildcard")
	}
	if d.b[0]&6 != 0 {
		d.identifier()
	}
	aliased := slices.Contains(d.properties(packet.PUBLISH), packet.PropTopicAlias)
	if topic == "" && !aliased {
		d.fail(at, ruleEmpty, "Topic Name: empty, and no Topic Alias")
	}
	if d.fault == nil {
		at = d.at
		d.at = d.end
		meaning := phrase.Count(d.size-at, "byte")
		if d.size > len(d.b) {
			meaning += ", of which the capture has " + phrase.Count(d.end-at, "byte")
		}
		d.add(at, "Payload", printed(d.b[at:d.end]), meaning)
	}
}

// reasonAndProperties reads a reason code and properties, which may both be absent.
func (d *dissector) reasonAndProperties() {
	if d.fault != nil || d.at == d.end || d.v < packet.V5 {
		return
	}
	d.reason()
	if d.at < d.end {
		d.properties(d.t)
	}
}

// reason reads a reason code of version 5.0.
func (d *dissector) reason() packet.Reason {
	at, b := d.byte("Reason Code")
	code := packet.Reason(b)
	if !code.Allowed(d.t) {
		d.fail(at, reasonRule(d.t), "the reason code 0x%02X is not allowed in a %v", b, d.t)
	}
	d.add(at, "Reason Code", fmt.Sprintf("0x%02X", b), ReasonName(code, d.t))
	return code
}

// ReasonName returns the name of a reason code, without its number.
func ReasonName(code packet.Reason, t packet.Type) string {
	switch {
	case code == 0 && t == packet.SUBACK:
		return "Granted QoS 0"
	case code == 0 && t == packet.DISCONNECT:
		return "Normal disconnection"
	}
	name, _, _ := strings.Cut(code.String(), " (0x")
	return name
}

func (d *dissector) subscribe() {
	d.identifier()
	d.properties(packet.SUBSCRIBE)
	if d.at == d.end {
		d.fail(d.at, rule{"[MQTT-3.8.3-2]", "[MQTT3-3.8.3-3]"}, "no Topic Filter")
	}
	for d.fault == nil && d.at < d.end {
		filter := d.text("Topic Filter")
		at, b := d.byte("Subscription Options")
		o := packet.SubOptions(b)
		d.checkOptions(at, o, filter)
		d.level++
		d.add(at, "Subscription Options", fmt.Sprintf("0x%02X", b), optionsMeaning(o, d.v))
		d.level--
	}
}

func (d *dissector) checkOptions(at int, o packet.SubOptions, filter string) {
	reserved := rule{"[MQTT-3.8.3-5]", "[MQTT-3.8.3-4]"} // 3.1.1 prints it as 3-8.3-4
	options := rule{v5: "section 3.8.3.1"}
	switch {
	case d.v < packet.V5 && o&^3 != 0, o>>6 != 0:
		d.fail(at, reserved, "Subscription Options: reserved bits")
	case o&3 == 3 && d.v < packet.V5:
		d.fail(at, reserved, "Subscription Options: QoS 3")
	case o&3 == 3:
		d.fail(at, options, "Subscription Options: QoS 3")
	case o.RetainHandling() == 3:
		d.fail(at, options, "Subscription Options: Retain Handling 3")
	case o.NoLocal() && strings.HasPrefix(filter, "$share/"):
		d.fail(at, rule{v5: "[MQTT-3.8.3-4]"}, "Subscription Options: No Local with a shared subscription")
	}
}

func optionsMeaning(o packet.SubOptions, v packet.Version) string {
	s := fmt.Sprintf("QoS %d", o.QoS())
	if v < packet.V5 {
		return s
	}
	if o.NoLocal() {
		s += ", No Local"
	}
	if o.RetainAsPublished() {
		s += ", Retain As Published"
	}
	return s + ", retained messages " + [...]string{"at each subscribe", "for a new subscription", "never", ""}[o.RetainHandling()]
}

func (d *dissector) unsubscribe() {
	d.identifier()
	d.properties(packet.UNSUBSCRIBE)
	if d.at == d.end {
		d.fail(d.at, rule{"[MQTT-3.10.3-2]", "[MQTT3-3.10.3-2]"}, "no Topic Filter")
	}
	for d.fault == nil && d.at < d.end {
		d.text("Topic Filter")
	}
}

// suback reads a SUBACK or UNSUBACK.
func (d *dissector) suback() {
	d.identifier()
	d.properties(d.t)
	if d.v < packet.V5 && d.t == packet.UNSUBACK {
		return
	}
	if d.at == d.end {
		d.fail(d.at, rule{"[MQTT-3.8.4-6]", "[MQTT3-3.8.4-5]"}, "no reason code")
	}
	for d.fault == nil && d.at < d.end {
		at := d.at
		code := packet.Reason(d.b[at])
		if (d.v < packet.V5 && code > packet.UnspecifiedError) || (d.v == packet.V31 && code.Failed()) {
			d.fail(at, reasonRule(d.t), "the return code 0x%02X is not allowed in a SUBACK", uint8(code))
			return
		}
		d.reason()
	}
}

func (d *dissector) auth() {
	if d.at == d.end {
		return
	}
	d.reason()
	at := d.at
	if !slices.Contains(d.properties(packet.AUTH), packet.PropAuthMethod) {
		d.fail(at, rule{v5: "section 3.15.2.2.2"}, "no Authentication Method")
	}
}
