package tcp

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// segmentBytes returns a TCP segment from port 1000 to 1883, with options.
func segmentBytes(payload string) []byte {
	b := make([]byte, 24)
	binary.BigEndian.PutUint16(b, 1000)
	binary.BigEndian.PutUint16(b[2:], 1883)
	binary.BigEndian.PutUint32(b[4:], 7)
	b[12], b[13] = 6<<4, 0x18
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
	b[0], b[6], b[8], b[23], b[24], b[39] = 0x60, next, 0x20, 7, 0x20, 1
	binary.BigEndian.PutUint16(b[4:], uint16(len(inner)))
	return append(b, inner...)
}

// TestDecode: every link layer, with and without tags, options, tunnels and padding.
func TestDecode(t *testing.T) {
	four, six := ip4(0x4000, protoTCP, segmentBytes("hello")), ip6(protoTCP, segmentBytes("hello"))
	macs := make([]byte, 12)
	for name, x := range map[string]struct {
		link capture.LinkType
		data []byte
		from string
	}{
		"ethernet":          {capture.Ethernet, slices.Concat(macs, []byte{8, 0}, four, make([]byte, 6)), "192.0.2.7:1000"},
		"ethernet and IPv6": {capture.Ethernet, slices.Concat(macs, []byte{0x86, 0xDD}, six), "[2000::7]:1000"},
		"VLAN":              {capture.Ethernet, slices.Concat(macs, []byte{0x81, 0, 0, 5, 8, 0}, four), "192.0.2.7:1000"},
		"two VLANs": {
			capture.Ethernet, slices.Concat(macs, []byte{0x88, 0xA8, 0, 5, 0x81, 0, 0, 6, 8, 0}, four), "192.0.2.7:1000",
		},
		"PPPoE": {
			capture.Ethernet, slices.Concat(macs, []byte{0x88, 0x64, 0x11, 0, 0, 1, 0, 9, 0, 0x21}, four), "192.0.2.7:1000",
		},
		"Linux cooked":   {capture.Linux, slices.Concat(make([]byte, 14), []byte{8, 0}, four), "192.0.2.7:1000"},
		"Linux cooked 2": {capture.Linux2, slices.Concat([]byte{0x86, 0xDD}, make([]byte, 18), six), "[2000::7]:1000"},
		"raw":            {capture.Raw, four, "192.0.2.7:1000"},
		"IPv6 only":      {capture.IPv6, six, "[2000::7]:1000"},
		"null":           {capture.Null, slices.Concat([]byte{2, 0, 0, 0}, four), "192.0.2.7:1000"},
		"loop":           {capture.Loop, slices.Concat([]byte{0, 0, 0, 24}, six), "[2000::7]:1000"},
		"IPv6 extension headers": {
			capture.Raw, ip6(0, slices.Concat([]byte{60, 0, 0, 0, 0, 0, 0, 0, 6, 1}, make([]byte, 14), segmentBytes("hello"))),
			"[2000::7]:1000",
		},
		"IPv4 in IPv6": {capture.Raw, ip6(protoIPv4, four), "192.0.2.7:1000"},
		"IPv6 in IPv4": {capture.Raw, ip4(0, protoIPv6, six), "[2000::7]:1000"},
	} {
		var d Decoder
		s, ok := d.Decode(capture.Record{Link: x.link, Data: x.data, Size: len(x.data)})
		if !ok || string(s.Payload) != "hello" || s.From != netip.MustParseAddrPort(x.from) ||
			s.To.Port() != 1883 || s.Seq != 7 || !s.ACK || s.SYN || s.Missing != 0 {
			t.Errorf("%s: %+v, %v", name, s, ok)
		}
		for n := range x.data { // cut frames
			if s, ok := d.Decode(capture.Record{Link: x.link, Data: x.data[:n], Size: len(x.data)}); ok && len(s.Payload)+s.Missing != 5 {
				t.Errorf("%s: of %d bytes %+v", name, n, s)
			}
		}
	}
	var d Decoder
	long := ip4(0, protoTCP, segmentBytes("long"))
	long[2], long[3] = 0, 0 // the network card cuts it
	if s, ok := d.Decode(capture.Record{Link: capture.Raw, Data: long, Size: len(long)}); !ok || string(s.Payload) != "long" {
		t.Errorf("without a length: %+v, %v", s, ok)
	}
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
		a, b, c := make(0, 24), make(24, 40), make(40, len(whole))
		overlap := make(16, 32)
		for _, order := range [][][]byte{{a, b, c}, {c, b, a}, {b, b, c, a}, {c, a, overlap, b}} {
			var d Decoder
			for i, f := range order {
				s, ok := d.Decode(capture.Record{Link: capture.Raw, Data: bytes.Clone(f), Size: len(f)})
				if last := i == len(order)-1; ok != last || last && string(s.Payload) != "0123456789abcdefghijklmnopqrstuvwxyz" {
					t.Errorf("fragment %d: %q, %v", i, s.Payload, ok)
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
}
