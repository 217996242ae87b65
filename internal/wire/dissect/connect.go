package dissect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// The bits of the connect flags.
const (
	flagReserved   = 1 << 0
	flagClean      = 1 << 1
	flagWill       = 1 << 2
	flagWillQoS    = 3 << 3
	flagWillRetain = 1 << 5
	flagPassword   = 1 << 6
	flagUsername   = 1 << 7
)

// connectVersion returns the version of a CONNECT, or v if the packet does not say.
func connectVersion(b []byte, v packet.Version) packet.Version {
	c := new(packet.Connect)
	if n, hdr, err := packet.Frame(b, 0); err == nil && n > 0 {
		_ = c.Parse(b[:n], hdr, 0) // it sets the version of a malformed packet, too
	}
	return cmp.Or(c.Version, v)
}

func (d *dissector) connect() {
	at := d.at
	name := d.text("Protocol Name")
	if name != "MQTT" && name != "MQIsdp" {
		d.fail(at, rule{"[MQTT-3.1.2-1]", "[MQTT3-3.1.2-1]"}, "Protocol Name: %q", name)
	}
	at, level := d.byte("Protocol Version")
	version := packet.Version(level &^ 0x80)
	bridge := level&0x80 != 0
	nameMatches := (name == "MQIsdp") == (version == packet.V31)
	knownVersion := version >= packet.V31 && version <= packet.V5
	if !nameMatches || !knownVersion || (bridge && version == packet.V5) {
		d.fail(at, rule{"[MQTT-3.1.2-2]", "[MQTT3-3.1.2-2]"}, "Protocol Version: %d with the name %s", level, name)
	}
	meaning := "MQTT " + version.String()
	if bridge {
		meaning += ", a bridge"
	}
	d.add(at, "Protocol Version", fmt.Sprint(level), meaning)
	at, flags := d.byte("Connect Flags")
	d.checkConnectFlags(at, flags)
	d.add(at, "Connect Flags", fmt.Sprintf("0x%02X", flags), connectFlags(flags, d.v))
	d.number(2, "Keep Alive", keepAlive)
	at = d.at
	found := d.properties(packet.CONNECT)
	if slices.Contains(found, packet.PropAuthData) && !slices.Contains(found, packet.PropAuthMethod) {
		d.fail(at, rule{v5: "section 3.1.2.11.10"}, "Authentication Data without an Authentication Method")
	}
	d.text("Client Identifier")
	d.credentials(flags)
}

// credentials reads the will, the user name and the password.
func (d *dissector) credentials(flags byte) {
	if flags&flagWill != 0 {
		d.properties(0)
		at := d.at
		topic := d.text("Will Topic")
		if topic == "" {
			d.fail(at, ruleEmpty, "Will Topic: empty")
		} else if strings.ContainsAny(topic, "+#") {
			d.fail(at, rule{"[MQTT-4.7.0-1]", "[MQTT3-4.7.1-1]"}, "Will Topic: contains a wildcard")
		}
		d.binary("Will Payload", false)
	}
	// In 3.1, user name and password may be missing even if their flags are set.
	missing := func() bool { return d.v == packet.V31 && d.at == d.end }
	if flags&flagUsername != 0 && !missing() {
		d.text("User Name")
		if d.fault == nil && flags&flagPassword == 0 {
			// Some services take a token as the user name.
			last := &d.fields[len(d.fields)-1]
			last.Meaning = "may be a token, as there is no password"
			last.Secret = true
		}
	}
	if flags&flagPassword != 0 && !missing() {
		d.binary("Password", true)
	}
}

func (d *dissector) checkConnectFlags(at int, flags byte) {
	switch {
	case flags&flagReserved != 0:
		d.fail(at, rule{"[MQTT-3.1.2-3]", "[MQTT3-3.1.2-3]"}, "Connect Flags: the reserved flag is set")
	case flags&flagWillQoS == flagWillQoS:
		d.fail(at, rule{"[MQTT-3.1.2-12]", "[MQTT3-3.1.2-14]"}, "Connect Flags: Will QoS 3")
	case d.v == packet.V31:
	case flags&flagWill == 0 && flags&flagWillQoS != 0:
		d.fail(at, rule{"[MQTT-3.1.2-11]", "[MQTT3-3.1.2-13]"}, "Connect Flags: Will QoS without a will")
	case flags&flagWill == 0 && flags&flagWillRetain != 0:
		d.fail(at, rule{"[MQTT-3.1.2-13]", "[MQTT3-3.1.2-15]"}, "Connect Flags: Will Retain without a will")
	}
	if flags&(flagUsername|flagPassword) == flagPassword && d.v < packet.V5 {
		d.fail(at, rule{"", "[MQTT3-3.1.2-22]"}, "Connect Flags: a password without a user name")
	}
}

func connectFlags(flags byte, v packet.Version) string {
	var set []string
	if flags&flagClean != 0 {
		set = append(set, map[bool]string{true: "Clean Start", false: "Clean Session"}[v >= packet.V5])
	}
	if flags&flagWill != 0 {
		set = append(set, fmt.Sprintf("Will of QoS %d", flags&flagWillQoS>>3))
	}
	if flags&flagWillRetain != 0 {
		set = append(set, "Will Retain")
	}
	if flags&flagUsername != 0 {
		set = append(set, "User Name")
	}
	if flags&flagPassword != 0 {
		set = append(set, "Password")
	}
	return strings.Join(set, ", ")
}

func keepAlive(n uint32) string {
	if n == 0 {
		return "turned off"
	}
	return seconds(n)
}

func (d *dissector) connack() {
	at, b := d.byte("Connect Acknowledge Flags")
	present := b&1 != 0 && d.v > packet.V31 // reserved in 3.1
	if b > 1 && d.v > packet.V31 {
		d.fail(at, rule{"[MQTT-3.2.2-1]", "section 3.2.2.1"}, "Connect Acknowledge Flags: reserved bits")
	}
	meaning := ""
	if present {
		meaning = "Session Present"
	}
	d.add(at, "Connect Acknowledge Flags", fmt.Sprintf("0x%02X", b), meaning)
	code := d.connackCode()
	if present && code != 0 {
		d.fail(at, rule{"[MQTT-3.2.2-6]", "[MQTT3-3.2.2-4]"}, "Session Present with a failure")
	}
	d.properties(packet.CONNACK)
}

// connackCode reads a reason code, or a return code of an older version.
func (d *dissector) connackCode() packet.Reason {
	if d.v >= packet.V5 {
		return d.reason()
	}
	at, b := d.byte("Connect Return Code")
	names := [...]string{
		"Connection accepted", "Unacceptable protocol version", "Identifier rejected", "Server unavailable",
		"Bad user name or password", "Not authorized",
	}
	if int(b) >= len(names) {
		d.fail(at, reasonRule(packet.CONNACK), "the return code %d does not exist", b)
		return 0
	}
	d.add(at, "Connect Return Code", fmt.Sprint(b), names[b])
	return packet.Reason(b)
}
