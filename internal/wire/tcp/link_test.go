package tcp

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// h returns the bytes of hexadecimal text.
func h(text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

func be16(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }

var macs = h("020000000001 020000000002")

// byVersion returns the bytes of one of two texts, by the version of an IP packet.
func byVersion(packet []byte, four, six string) []byte {
	if packet[0]>>4 == 4 {
		return h(four)
	}
	return h(six)
}

func typeOf(packet []byte) []byte   { return byVersion(packet, "0800", "86dd") }
func ethernet(packet []byte) []byte { return slices.Concat(macs, typeOf(packet), packet) }
func snap(packet []byte) []byte     { return slices.Concat(h("aaaa03 000000"), typeOf(packet), packet) }

func udp(port int, parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	return ip4(0, protoUDP, slices.Concat(be16(50_000), be16(port), be16(8+len(b)), be16(0), b))
}

func gre(parts ...[]byte) []byte { return ip4(0, protoGRE, slices.Concat(parts...)) }

// wifiFrame returns the first 24 bytes of a frame of 802.11.
func wifiFrame(control string, sender, sequence byte) []byte {
	return slices.Concat(h(control+"0000 020000000009 0200000000"), []byte{sender}, h("020000000008"), []byte{sequence << 4, 0})
}

// aggregate returns the body of an A-MSDU.
func aggregate(packets ...[]byte) (b []byte) {
	for _, p := range packets {
		b = slices.Concat(b, make([]byte, -len(b)&3), macs, be16(len(snap(p))), snap(p))
	}
	return b
}

func checksum(parts ...[]byte) []byte {
	return binary.LittleEndian.AppendUint32(nil, crc32.ChecksumIEEE(slices.Concat(parts...)))
}

// encapsulations returns an IP packet in each link layer and tunnel.
func encapsulations(p []byte) map[string]capture.Record {
	kind := typeOf(p)
	ether := ethernet(p)
	ppp, protocol, family := slices.Concat(byVersion(p, "0021", "0057"), p), byVersion(p, "04", "29")[0], byVersion(p, "02", "0a")
	pppoe := slices.Concat(h("1100 0001"), be16(len(ppp)), ppp)
	wifi := slices.Concat(wifiFrame("0801", 1, 1), snap(p))
	qos := slices.Concat(wifiFrame("8801", 1, 1), h("0000"))
	radiotap := h("0000 0800 00000000")
	avs := slices.Concat(h("80211001 00000040"), make([]byte, 56))
	cooked := h("0000 0001 0006 0200000000010000")
	cooked2 := h("0000 00000002 0001 00 06 0200000000010000")
	vxlan := h("08000000 00002a00")
	extensions := slices.Concat(h("3c00 010400000000"), []byte{protocol, 1, 1, 12}, make([]byte, 12))
	return map[string]capture.Record{
		"Ethernet":          record(capture.Ethernet, ether, make([]byte, 6)),
		"SNAP":              record(capture.Ethernet, macs, be16(len(snap(p))), snap(p)),
		"VLAN":              record(capture.Ethernet, macs, h("8100 0005"), kind, p),
		"QinQ":              record(capture.Ethernet, macs, h("88a8 0005 8100 0006"), kind, p),
		"MPLS":              record(capture.Ethernet, macs, h("8847 00010040 00011140"), p),
		"cooked":            record(capture.Linux, cooked, kind, p),
		"cooked QinQ":       record(capture.Linux, cooked, h("88a8 0005 8100 0006"), kind, p),
		"cooked radiotap":   record(capture.Linux, h("0000 0323 0000 0000000000000000 0004"), radiotap, wifi),
		"cooked 2":          record(capture.Linux2, kind, cooked2, p),
		"cooked 2 VLAN":     record(capture.Linux2, h("8100"), cooked2, h("0005"), kind, p),
		"raw":               record(capture.Raw, p),
		"null":              record(capture.Null, byVersion(p, "02000000", "18000000"), p),
		"loop":              record(capture.Loop, byVersion(p, "00000002", "00000018"), p),
		"pktap":             record(capture.Pktap, h("6c000000 01000000 01000000"), make([]byte, 96), ether),
		"PPP":               record(capture.PPP, ppp),
		"PPP, one byte":     record(capture.PPP, ppp[1:]),
		"PPP in HDLC":       record(capture.PPPSerial, h("ff03"), ppp),
		"PPP and direction": record(capture.PPPDirection, h("01 ff03"), ppp),
		"Cisco HDLC":        record(capture.CiscoHDLC, h("0f00"), kind, p),
		"PPPoE":             record(capture.Ethernet, macs, h("8864"), pppoe),
		"PPPoE alone":       record(capture.PPPoE, pppoe),
		"NFLOG": record(capture.NFLOG, family, h("00 0000 0800 0100 08000100 0600 0a00 61000000"),
			[]byte{byte(4 + len(p)), 0, 9, 0}, p, make([]byte, -len(p)&3)),
		"NFLOG, big endian": record(capture.NFLOG, family, h("00 0000 0008 0001 08000100"), be16(4+len(p)), be16(9), p),

		"802.11":           record(capture.WiFi, wifi),
		"QoS":              record(capture.WiFi, qos, snap(p)),
		"four addresses":   record(capture.WiFi, wifiFrame("8803", 1, 1), macs[:6], h("0000"), snap(p)),
		"HT Control":       record(capture.WiFi, wifiFrame("8881", 1, 1), h("0000 00000000"), snap(p)),
		"order, no QoS":    record(capture.WiFi, wifiFrame("0881", 1, 1), snap(p)),
		"mesh":             record(capture.WiFi, wifiFrame("8803", 1, 1), macs[:6], h("0001 021f 01000000"), macs, snap(p)),
		"A-MSDU":           record(capture.WiFi, wifiFrame("8801", 1, 1), h("8000"), aggregate(p)),
		"radiotap":         record(capture.Radiotap, radiotap, wifi),
		"radiotap and FCS": record(capture.Radiotap, h("0000 0900 02000000 10"), wifi, checksum(wifi)),
		"radiotap and padding": record(capture.Radiotap, h("0000 1900 03000080 00000000 00000000 4040404040404040 30"),
			qos, h("ffff"), snap(p), checksum(qos, snap(p))),
		"Prism":        record(capture.Prism, h("44000000 90000000"), make([]byte, 136), wifi),
		"AVS as Prism": record(capture.Prism, avs, wifi),
		"AVS":          record(capture.AVS, avs, wifi),
		"PPI":          record(capture.PPI, h("0000 0800 69000000"), wifi),

		"in IPv4":           record(capture.Raw, ip4(0, protocol, p)),
		"in IPv6":           record(capture.IPv6, ip6(protoHopByHop, slices.Concat(extensions, p))),
		"authentication":    record(capture.Raw, ip4(0, protoAuthentication, slices.Concat([]byte{protocol, 4}, make([]byte, 22), p))),
		"VXLAN":             record(capture.Raw, udp(portVXLAN, vxlan, ether)),
		"VXLAN in VXLAN":    record(capture.Ethernet, ethernet(udp(portVXLAN, vxlan, ethernet(udp(portLinuxVXLAN, vxlan, ether))))),
		"Geneve":            record(capture.Raw, udp(portGeneve, h("0100 6558 00002a00 ffff0100"), ether)),
		"GRE":               record(capture.Raw, gre(h("0000"), kind, p)),
		"GRE with options":  record(capture.Raw, gre(h("b000"), kind, make([]byte, 12), p)),
		"GRE with Ethernet": record(capture.Raw, gre(h("2000 6558 00000001"), ether)),
		"PPTP":              record(capture.Raw, gre(h("3081 880b"), be16(len(ppp)), make([]byte, 10), ppp)),
		"ERSPAN I":          record(capture.Raw, gre(h("0000 88be"), ether)),
		"ERSPAN II":         record(capture.Raw, gre(h("1000 88be 00000001 10000001 00000000"), ether)),
		"ERSPAN III":        record(capture.Raw, gre(h("1000 22eb 00000001 20000001 00000000 00000000"), ether)),
		"ERSPAN III, long":  record(capture.Raw, gre(h("1000 22eb 00000001 20000001 00000000 00000001 0c00000000000000"), ether)),
		"TZSP":              record(capture.Raw, udp(portTZSP, h("0100 0001 01"), ether)),
		"TZSP with 802.11":  record(capture.Raw, udp(portTZSP, h("0100 0012 00 0a01c0 120106 01"), wifi)),
	}
}

func TestWiFi(t *testing.T) {
	a := ip4(0, protoTCP, segmentBytes("a"))
	b := ip4(0, protoTCP, segmentBytes("b"))
	frame := func(control string, sender, sequence byte, body ...[]byte) capture.Record {
		return record(capture.WiFi, wifiFrame(control, sender, sequence), slices.Concat(body...))
	}
	summed := func(packet, original []byte) capture.Record {
		header := wifiFrame("0801", 1, 1)
		return record(capture.Radiotap, h("0000 0900 02000000 10"), header, snap(packet), checksum(header, snap(original)))
	}
	check := func(name, want string, why reason, frames ...capture.Record) {
		t.Helper()
		var d Decoder
		got := payloads(&d, frames...)
		if got != want || (why == 0 && len(d.skipped) > 0) || (why != 0 && d.skipped[skip{reason: why}] != 1) {
			t.Errorf("%s: got %q, want %q; skipped %v", name, got, want, d.Skipped())
		}
	}
	first := frame("0801", 1, 1, snap(a))
	both := frame("8801", 1, 1, h("8000"), aggregate(a, udp(53), b))
	check("retry", "a,b", repeatedWiFi, first, frame("0801", 1, 2, snap(b)), frame("0809", 1, 1, snap(a)))
	check("only the retry was heard", "a", 0, frame("0809", 1, 1, snap(a)))
	check("TCP sends again", "a,a", 0, first, frame("0809", 1, 2, snap(a)))
	check("the access point relays", "a", repeatedWiFi, first, frame("0802", 9, 7, snap(a)))
	check("A-MSDU", "a,b", 0, both)
	both.Data = both.Data[:100]
	check("A-MSDU that is cut", "a", cut, both)
	check("A-MSDU with a wrong length", "", malformed, frame("8801", 1, 1, h("8000"), aggregate(a)[:40]))
	check("the radio has decrypted", "a", 0, frame("0841", 1, 1, make([]byte, 8), snap(a), make([]byte, 8)))
	check("wrong checksum", "a", damagedWiFi, summed(a, a), summed(b, a))
	check("the driver makes checksums up", "b", 0, summed(b, a))
}
