package tcp

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

// skip says why a frame is skipped.
type skip struct {
	reason reason
	number uint16 // of the type or protocol that is unknown
}

// decoded means that a frame is not skipped.
var decoded skip

type reason uint8

// The reasons for skipping a frame, the most serious first.
const (
	unknownLink reason = iota + 1
	encryptedWiFi
	encryptedTunnel
	compressedPPP
	cut
	fragmentedWiFi
	lostFragments
	damagedWiFi
	malformed
	tooDeep
	unknownEtherType
	unknownProtocol
	unknownPPP
	unknownTZSP
	unknownOthers
	repeatedWiFi // this and the next are harmless
	noTCP
)

// harmless reports whether the frame can be skipped without losing any data of a TCP connection.
func (s skip) harmless() bool { return s == decoded || s.reason >= repeatedWiFi }

const elsewhere = "capture on the broker's machine, for example with `tcpdump -i any -w FILE`"

// explain returns the reason in words, and what to do about it.
func (s skip) explain() (why, advice string) {
	switch s.reason {
	case unknownLink:
		return fmt.Sprintf("the link type %v is not supported", capture.LinkType(s.number)), elsewhere
	case encryptedWiFi:
		return "Wi-Fi is encrypted", "decrypt the capture with airdecap-ng and the network's password, or " + elsewhere
	case encryptedTunnel:
		return "a tunnel is encrypted (IPsec, WireGuard or MACsec)", "capture on the interface inside the tunnel"
	case compressedPPP:
		return "PPP is compressed or encrypted", "capture on the PPP interface, or give pppd the options novj and noccp"
	case cut:
		return "the snap length truncated them before the TCP payload", "capture whole frames, such as with `tcpdump -s 0`"
	case fragmentedWiFi:
		return "Wi-Fi fragments are not reassembled", elsewhere
	case lostFragments:
		return "IP fragments are incomplete", "capture by host, because a port filter misses fragments"
	case damagedWiFi:
		return "the Wi-Fi checksum is wrong", "capture closer to the device"
	case malformed:
		return "a header is malformed", ""
	case tooDeep:
		return fmt.Sprintf("more than %d headers are nested", maxDepth), ""
	case unknownEtherType:
		return fmt.Sprintf("the EtherType 0x%04X is not supported", s.number), ""
	case unknownProtocol:
		return fmt.Sprintf("the IP protocol %d is not supported", s.number), ""
	case unknownPPP:
		return fmt.Sprintf("the PPP protocol 0x%04X is not supported", s.number), ""
	case unknownTZSP:
		return fmt.Sprintf("the TZSP encapsulation %d is not supported", s.number), ""
	case unknownOthers:
		return "further types or protocols are not supported", ""
	case repeatedWiFi:
		return "Wi-Fi repeated or relayed an earlier frame", ""
	}
	return "not TCP", ""
}

// maxKinds limits how many unknown types and protocols are counted separately.
const maxKinds = 16

func (d *Decoder) count(s skip) {
	if d.skipped == nil {
		d.skipped = map[skip]int{}
	}
	if s.number != 0 && d.skipped[s] == 0 && len(d.skipped) >= maxKinds {
		s = skip{reason: unknownOthers}
	}
	d.skipped[s]++
}

// Skipped counts the frames that were skipped for one reason.
type Skipped struct {
	Frames   int
	Reason   string
	Advice   string // what to do about it; it may be empty
	Harmless bool   // the frames cannot hide a part of a TCP connection
}

// Skipped returns the frames that were skipped so far, the harmless ones last.
func (d *Decoder) Skipped() (all []Skipped) {
	counts := map[skip]int{{reason: lostFragments}: d.fragments.unused}
	maps.Copy(counts, d.skipped)
	order := func(a, b skip) int { return cmp.Or(cmp.Compare(a.reason, b.reason), cmp.Compare(a.number, b.number)) }
	for _, s := range slices.SortedFunc(maps.Keys(counts), order) {
		if why, advice := s.explain(); counts[s] > 0 {
			all = append(all, Skipped{counts[s], why, advice, s.harmless()})
		}
	}
	return all
}
