package dissect

import (
	"bytes"
	"encoding/hex"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

var versions = []packet.Version{packet.V31, packet.V311, packet.V5}

// golden is a packet of the tests of package packet.
type golden struct {
	v packet.Version
	b []byte
}

var token = regexp.MustCompile(`"[^"]*"|'[^']*'|[{}]|[0-9a-f]+`)

// goldens reads the encoded packets in the notation of packet/testdata/packets.txt.
func goldens(t testing.TB) (all []golden) {
	text, err := os.ReadFile("../../../packet/testdata/packets.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		version, rest, _ := strings.Cut(line, " ")
		i := slices.Index([]string{"3.1", "3.1.1", "5.0"}, version)
		notation := regexp.MustCompile(` [=~!]> `).Split(rest, 2)[0]
		if i < 0 || strings.ContainsAny(notation, "*(") {
			continue
		}
		words := token.FindAllString(notation, -1)
		all = append(all, golden{versions[i], encode(t, &words)})
	}
	if len(all) < 100 {
		t.Fatalf("only %d packets", len(all))
	}
	return all
}

func encode(t testing.TB, words *[]string) (b []byte) {
	for len(*words) > 0 {
		w := (*words)[0]
		*words = (*words)[1:]
		switch w[0] {
		case '{':
			inner := encode(t, words)
			n := len(inner)
			for ; n >= 0x80; n >>= 7 {
				b = append(b, byte(n)|0x80)
			}
			b = append(append(b, byte(n)), inner...)
		case '}':
			return b
		case '"':
			b = append(append(b, byte((len(w)-2)>>8), byte(len(w)-2)), w[1:len(w)-1]...)
		case '\'':
			b = append(b, w[1:len(w)-1]...)
		default:
			x, err := hex.DecodeString(w)
			if err != nil {
				t.Fatalf("%s: %v", w, err)
			}
			b = append(b, x...)
		}
	}
	return b
}

// check compares the verdict with that of package packet, and checks that the fields cover the packet without gaps.
func check(t *testing.T, b []byte, v packet.Version) {
	t.Helper()
	if len(b) == 0 {
		return
	}
	if n, _, err := packet.Frame(b, 0); err == nil && n != len(b) {
		return // not exactly one packet
	}
	_, _, err := packet.Parse(b, 0, v)
	fields, fault := Packet(b, len(b), v)
	if (err == nil) != (fault == nil) {
		t.Fatalf("MQTT %v %x: fault %v, package packet says %v", v, b, fault, err)
	}
	at := 0
	for _, f := range fields {
		if f.At != at || f.Size < 0 || f.At+f.Size > len(b) {
			t.Fatalf("MQTT %v %x: field %+v, want it at %d", v, b, f, at)
		}
		at += f.Size
	}
	if fault == nil && at != len(b) {
		t.Fatalf("MQTT %v %x: fields end at %d", v, b, at)
	}
	if fault != nil && (fault.Statement == "" || fault.At < 0 || fault.At > len(b)) {
		t.Fatalf("MQTT %v %x: fault %+v", v, b, fault)
	}
	clean := bytes.Clone(b)
	Redact(clean, v)
	if err == nil {
		if _, _, err := packet.Parse(clean, 0, v); err != nil {
			t.Fatalf("MQTT %v %x: without secrets %x: %v", v, b, clean, err)
		}
	}
}

// TestAgreesWithPackage: the dissector and package packet reject the same packets. Each byte of each packet is changed,
// too.
func TestAgreesWithPackage(t *testing.T) {
	for _, g := range goldens(t) {
		for _, v := range versions {
			check(t, g.b, v)
			if len(g.b) > 300 {
				continue
			}
			for i := range g.b {
				for _, x := range []byte{0, 1, 2, 3, 8, 0x23, 0x2B, 0x80, 0xFF, g.b[i] + 1, g.b[i] - 1, g.b[i] ^ 0x10} {
					b := bytes.Clone(g.b)
					b[i] = x
					check(t, b, v)
				}
			}
		}
	}
}

func FuzzPacket(f *testing.F) {
	for _, g := range goldens(f) {
		f.Add(g.b, uint8(g.v))
	}
	f.Fuzz(func(t *testing.T, b []byte, version uint8) {
		v := versions[version%3]
		check(t, b, v)
		if 1 < len(b) && len(b) < 130 { // also as the body of a complete packet
			b[1] = byte(len(b) - 2)
			check(t, b, v)
		}
	})
}

// TestStatements: a malformed packet names the statement that it breaks.
func TestStatements(t *testing.T) {
	for _, x := range []struct {
		v         packet.Version
		hex, want string
	}{
		{5, "3603000161", "MQTT 5.0 [MQTT-3.3.1-4]: QoS 3"},
		{4, "3803000161", "MQTT 3.1.1 [MQTT-3.3.1-2]: DUP with QoS 0"},
		{3, "600200 01", "MQTT 3.1.1 [MQTT-3.6.1-1]: the flags of a PUBREL are 0000 instead of 0010"},
		{5, "3206000161000000", "MQTT 5.0 [MQTT-2.2.1-3]: Packet Identifier 0"},
		{5, "300400012300", "MQTT 5.0 [MQTT-3.3.2-2]: Topic Name: contains a wildcard"},
		{5, "300300000000", "MQTT 5.0 [MQTT-4.7.3-1]: Topic Name: empty, and no Topic Alias"},
		{5, "3007000161032300 00", "MQTT 5.0 [MQTT-3.3.2-8]: Topic Alias: 0"},
		{5, "30070001610401010101", "MQTT 5.0 section 3.3.2.3: Payload Format Indicator: given more than once"},
		{4, "82020001", "MQTT 3.1.1 [MQTT-3.8.3-3]: no Topic Filter"},
		{4, "8206000100016103", "MQTT 3.1.1 [MQTT-3.8.3-4]: Subscription Options: QoS 3"},
		{5, "400300017F", "MQTT 5.0 [MQTT-3.4.2-1]: the reason code 0x7F is not allowed in a PUBACK"},
		{4, "c00100", "MQTT 3.1.1 section 2.2.3: bytes after the last field"},
		{4, "100e00044d515454044200 3c00026964", "MQTT 3.1.1 [MQTT-3.1.2-22]: Connect Flags: a password without a user name"},
		{5, "300500026180 00", "MQTT 5.0 [MQTT-1.5.4-1]: Topic Name: not valid UTF-8"},
	} {
		b, err := hex.DecodeString(strings.ReplaceAll(x.hex, " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		if _, fault := Packet(b, len(b), x.v); fault == nil || fault.String() != x.want {
			t.Errorf("%s: %v, want %s", x.hex, fault, x.want)
		}
	}
}

// TestFields: names, values and meanings.
func TestFields(t *testing.T) {
	m := packet.Message{
		Topic: "a", Payload: []byte("21.5"), HasExpiry: true, Expiry: 60, User: []packet.UserProperty{{Key: "k", Value: "ü"}},
	}
	b := packet.AppendMessage(nil, &m, packet.V5, packet.PublishOpts{QoS: 1, ID: 7, Retain: true, Expiry: 60})
	fields, fault := Packet(b, len(b), packet.V5)
	if fault != nil {
		t.Fatalf("got the fault %v, want none", fault)
	}
	var got []string
	for _, f := range fields {
		got = append(got, strings.Repeat(" ", f.Level)+f.Name+": "+f.Value+" "+f.Meaning)
	}
	want := []string{
		"Type: PUBLISH QoS 1, RETAIN", "Remaining Length: 23 ", `Topic Name: "a" `, "Packet Identifier: 7 ", "Property Length: 13 ",
		" Message Expiry Interval: 60 60 seconds", ` User Property: "k" = "ü" `, `Payload: "21.5" 4 bytes`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// TestRedact: no secret of a connection stays, wherever a malformed packet has it.
func TestRedact(t *testing.T) {
	c := packet.Connect{
		Version: 5, ClientID: "id", Username: "ada", HasUsername: true, Password: []byte("secret"),
		HasPassword: true, RequestProblemInfo: true,
		HasAuthMethod: true, AuthMethod: "m", AuthData: []byte("secret"), User: []packet.UserProperty{{Key: "X-Token", Value: "secret"}},
	}
	b := c.Append(nil, 0)
	x := bytes.Clone(b)
	Redact(x, 5)
	if bytes.Contains(x, []byte("secret")) || !bytes.Contains(x, []byte("ada")) || !bytes.Contains(x, []byte("X-Token")) {
		t.Errorf("got %q, want the secrets overwritten, and ada and X-Token kept", x)
	}
	c.User = nil // a changed name would not be recognized
	b = c.Append(nil, 0)
	for i := range b {
		x = bytes.Clone(b)
		x[i]++
		Redact(x, 5)
		if bytes.Contains(x, []byte("secret")) {
			t.Errorf("byte %d changed: %q", i, x)
		}
	}
	c.HasPassword = false // the user name may be a token
	x = c.Append(nil, 0)
	Redact(x, 5)
	if bytes.Contains(x, []byte("ada")) {
		t.Errorf("%q has the user name", x)
	}
}
