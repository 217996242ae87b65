package tcp

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// segmentBytes returns a TCP segment from port 1000 to 1883, with options.
func segmentBytes(payload string) []byte {
	b := make([]byte, 24)
	binary.BigEndian.PutUint16(b, 1000)
	binary.BigEndian.PutUint16(b[2:], 1883)
	binary.BigEndian.PutUint32(b[4:], 7)
	b[12] = 6 << 4
	b[13] = 0x18
	return append(b, payload...)
}

func ip4(flags int, protocol byte, inner []byte) []byte {
	// with an option
	b := []byte{0x46, 0, 0, 0, 0, 9, byte(flags >> 8), byte(flags), 64, protocol, 0, 0, 192, 0, 2, 7, 192, 0, 2, 1, 1, 1, 1, 1}
	binary.BigEndian.PutUint16(b[2:], uint16(24+len(inner)))
	return append(b, inner...)
}

func ip6(next byte, inner []byte) []byte {
	b := make([]byte, 40)
	b[0] = 0x60
	b[6] = next
	b[8] = 0x20
	b[23] = 7
	b[24] = 0x20
	b[39] = 1
	binary.BigEndian.PutUint16(b[4:], uint16(len(inner)))
	return append(b, inner...)
}

// record returns a frame that was captured whole.
func record(link capture.LinkType, parts ...[]byte) capture.Record {
	b := slices.Concat(parts...)
	return capture.Record{Link: link, Data: b, Size: len(b)}
}

// TestDecode reads a segment in each encapsulation, and in each part of it that a snap length leaves.
func TestDecode(t *testing.T) {
	for from, packet := range map[string][]byte{
		"192.0.2.7:1000": ip4(0x4000, protoTCP, segmentBytes("hello")), "[2000::7]:1000": ip6(protoTCP, segmentBytes("hello")),
	} {
		for name, r := range encapsulations(packet) {
			got := new(Decoder).Decode(r)
			want := Segment{From: netip.MustParseAddrPort(from), Seq: 7, ACK: true, Payload: []byte("hello")}
			if len(got) == 1 && got[0].To.Port() == 1883 {
				want.To = got[0].To
				want.Sender = got[0].Sender
			}
			if !reflect.DeepEqual(got, []Segment{want}) {
				t.Errorf("%s: got %+v, want %+v", name, got, want)
			}
			payload := bytes.Index(r.Data, []byte("hello"))
			for n := range payload + 5 {
				var d Decoder
				got := d.Decode(capture.Record{Link: r.Link, Data: r.Data[:n], Size: r.Size})
				if (len(got) == 0 && n >= payload-4) || (len(got) > 0 && len(got[0].Payload)+got[0].Missing != 5) {
					t.Errorf("%s, cut after %d bytes: %+v", name, n, got)
				}
				if n <= payload && d.skipped[skip{reason: cut}] != 1 {
					t.Errorf("%s, cut after %d bytes: %v", name, n, d.Skipped())
				}
			}
		}
	}
	long := ip4(0, protoTCP, segmentBytes("long"))
	long[2], long[3] = 0, 0 // the network card cuts it
	if got := payloads(new(Decoder), record(capture.Raw, long)); got != "long" {
		t.Errorf("without a length: %q", got)
	}
}

// payloads returns the payloads of the segments in frames, joined with commas.
func payloads(d *Decoder, frames ...capture.Record) string {
	var all []string
	for _, r := range frames {
		for _, s := range d.Decode(r) {
			all = append(all, string(s.Payload))
		}
	}
	return strings.Join(all, ",")
}

func TestSkipped(t *testing.T) {
	packet := ip4(0, protoTCP, segmentBytes("hello"))
	nested, tagged := packet, ethernet(packet)[12:]
	for range maxDepth {
		nested = ip4(0, protoIPv4, nested)
		tagged = slices.Concat(h("8100 0005"), tagged)
	}
	for want, r := range map[string]capture.Record{
		"the link type 220 (USB) is":      record(220, packet),
		"the link type 148 (for private":  record(capture.PPI, h("0000 0800 94000000"), packet),
		"the link type 4000 is":           record(4000, packet),
		"Wi-Fi is encrypted":              record(capture.WiFi, wifiFrame("0841", 1, 1), packet),
		"Wi-Fi fragments":                 record(capture.WiFi, wifiFrame("0805", 1, 1), snap(packet)),
		"the Wi-Fi checksum":              record(capture.Radiotap, h("0000 0900 02000000 40"), wifiFrame("0801", 1, 1), snap(packet)),
		"a tunnel is encrypted":           record(capture.Raw, ip4(0, protoESP, packet)),
		"a tunnel is encrypted (IPsec, W": record(capture.Raw, udp(portWireGuard, h("04000000"), packet)),
		"PPP is compressed":               record(capture.PPP, h("ff03 00fd"), packet),
		"IP fragments":                    record(capture.Raw, ip4(0x2000, protoTCP, packet)),
		"a header is malformed":           record(capture.Raw, ip4(0, protoTCP, h("0102"))),
		"more than 16 headers":            record(capture.Raw, nested),
		"more than 16 headers are":        record(capture.Ethernet, macs, tagged),
		"the EtherType 0x88B5":            record(capture.Ethernet, macs, h("88b5"), packet),
		"the IP protocol 253":             record(capture.Raw, ip4(0, 253, packet)),
		"the PPP protocol 0x003D":         record(capture.PPP, h("003d"), packet),
		"the TZSP encapsulation 2":        record(capture.Raw, udp(portTZSP, h("0100 0002 01"), packet)),
	} {
		var d Decoder
		found := d.Decode(r)
		if got := d.Skipped(); len(found) > 0 || len(got) != 1 || !strings.HasPrefix(got[0].Reason, want) || got[0].Harmless {
			t.Errorf("got %v and %+v, want %q", found, got, want)
		}
	}
	var d Decoder
	payloads(&d, record(capture.Ethernet, macs, h("0806"), packet), record(capture.Ethernet, macs, h("0026 424203"), packet),
		record(capture.Raw, udp(53, packet)), record(capture.Raw, udp(portTZSP, packet)), record(capture.PPP, h("ff03 c021 0901")),
		record(capture.WiFi, wifiFrame("8000", 1, 1)), record(capture.WiFi, wifiFrame("4801", 1, 1)))
	if got, want := d.Skipped(), []Skipped{{7, "not TCP", "", true}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for link := range capture.LinkType(1000) {
		d.Decode(record(1000+link, packet))
	}
	if got := d.Skipped(); len(got) != maxKinds+1 || got[maxKinds-1].Frames != 1000-(maxKinds-1) {
		t.Errorf("many link types: %+v", got)
	}
}

// FuzzDecode checks that no frame is skipped without a count.
func FuzzDecode(f *testing.F) {
	for _, r := range encapsulations(ip4(0, protoTCP, segmentBytes("hello"))) {
		f.Add(uint16(r.Link), r.Data, uint8(0))
	}
	f.Fuzz(func(t *testing.T, link uint16, frame []byte, missing uint8) {
		var d Decoder
		r := capture.Record{Link: capture.LinkType(link), Data: slices.Clip(frame), Size: len(frame) + int(missing)}
		for range 2 {
			found := d.Decode(r)
			if len(found) == 0 && len(d.Skipped()) == 0 {
				t.Fatal("the frame was skipped without a reason")
			}
			for _, s := range found {
				if s.Missing < 0 || len(s.Payload) > len(frame) {
					t.Fatalf("got %+v, want Missing >= 0 and a payload of at most %d bytes", s, len(frame))
				}
			}
		}
	})
}

// TestFragments reassembles fragments in any order, with duplicates. Overlapping fragments do not change earlier data.
func TestFragments(t *testing.T) {
	whole := segmentBytes("0123456789abcdefghijklmnopqrstuvwxyz")
	part := func(from, to int) []byte {
		flags := from / 8
		if to < len(whole) {
			flags |= 0x2000
		}
		return ip4(flags, protoTCP, whole[from:to])
	}
	part6 := func(from, to int) []byte {
		head := []byte{protoTCP, 0, byte(from >> 8), byte(from), 0, 0, 0, 5}
		if to < len(whole) {
			head[3] |= 1
		}
		return ip6(protoFragment, append(head, whole[from:to]...))
	}
	for _, make := range []func(int, int) []byte{part, part6} {
		a := make(0, 24)
		b := make(24, 40)
		c := make(40, len(whole))
		overlap := make(16, 32)
		for _, order := range [][][]byte{{a, b, c}, {c, b, a}, {b, b, c, a}, {c, a, overlap, b}} {
			var d Decoder
			for i, f := range order {
				got := payloads(&d, record(capture.Raw, f))
				if last := i == len(order)-1; (got != "") != last || (last && got != "0123456789abcdefghijklmnopqrstuvwxyz") {
					t.Errorf("fragment %d: got %q, want the whole payload after the last fragment and nothing before", i, got)
				}
			}
			if len(d.fragments.parts)+len(d.fragments.order) > 0 {
				t.Error("fragments stay in memory")
			}
		}
	}
	var d Decoder
	for i := range 10 * maxPackets { // packets that stay incomplete
		f := part(0, 24)
		binary.BigEndian.PutUint16(f[4:], uint16(i))
		d.Decode(capture.Record{Link: capture.Raw, Data: f, Size: len(f)})
	}
	if n := len(d.fragments.parts); n > maxPackets {
		t.Errorf("%d incomplete packets in memory", n)
	}
	d = Decoder{}
	late := record(capture.Raw, part(24, len(whole)))
	late.Time = late.Time.Add(fragmentLife + 1)
	if got := payloads(&d, record(capture.Raw, part(0, 24)), late); got != "" || d.Skipped()[0].Frames != 2 {
		t.Errorf("an old fragment with the same identifier: %q, %v", got, d.Skipped())
	}
}
