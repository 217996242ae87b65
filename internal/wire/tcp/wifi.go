package tcp

import (
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
)

// The flags of radiotap.
const (
	radioChecksum    = 0x10 // the frame ends with its checksum
	radioPadding     = 0x20 // the header is padded to 32 bits
	radioBadChecksum = 0x40
)

// The flags of an 802.11 frame, in its second byte.
const (
	wifiFromDS        = 0x02 // from the distribution system
	wifiFourAddresses = 0x03 // to and from the distribution system
	wifiMoreFragments = 0x04
	wifiRetry         = 0x08
	wifiProtected     = 0x40
	wifiOrder         = 0x80 // a frame with QoS has the field HT Control
)

// radio holds the Wi-Fi state that a Decoder keeps between frames.
type radio struct {
	checksums bool            // a checksum was right, so the driver does not make them up
	heard     *[1 << 12]heard // recent packets, by their hash
}

// heard identifies a recently seen Wi-Fi packet, for detecting duplicates.
type heard struct {
	hash     uint64
	sender   [6]byte
	sequence uint16
}

// radiotap reads a radiotap header and the Wi-Fi frame after it. It uses only the header's flags.
func (d *Decoder) radiotap(l layer) skip {
	if len(l.b) < 8 {
		return l.short()
	}
	size := int(binary.LittleEndian.Uint16(l.b[2:]))
	if size > len(l.b) {
		return l.short()
	}
	const hasTime, hasFlags, hasMore = 0x01, 0x02, 0x80
	at := 8
	for at < size && l.b[at-1]&hasMore != 0 { // further words that announce fields
		at += 4
	}
	if l.b[4]&hasTime != 0 {
		at = (at+7)&^7 + 8
	}
	var flags byte
	if l.b[4]&hasFlags != 0 && at < size {
		flags = l.b[at]
	}
	if len(l.b) == size && l.missing == 0 { // the radio reports a transmission without a frame
		return skip{reason: noTCP}
	}
	return d.wifi(flags, l.after(size))
}

// prism reads a Prism or AVS header. Drivers use the Prism link type for both formats.
func (d *Decoder) prism(l layer) skip {
	if len(l.b) < 8 {
		return l.short()
	}
	if l.u16(0) == 0x8021 { // AVS
		return d.wifi(0, l.after(int(binary.BigEndian.Uint32(l.b[4:]))))
	}
	return d.wifi(0, l.after(144))
}

// wifi reads an IEEE 802.11 frame. radioFlags holds the flags from the radiotap header, or 0 if there is none.
func (d *Decoder) wifi(radioFlags byte, l layer) skip {
	const dataMask, data = 0x4F, 0x08 // version 0, the type data, and a subtype with a body
	switch {
	case len(l.b) < 2:
		return l.short()
	case radioFlags&radioBadChecksum != 0:
		return skip{reason: damagedWiFi}
	case l.b[0]&dataMask != data:
		return skip{reason: noTCP}
	}
	flags := l.b[1]
	size, aggregated := wifiHeader(l.b)
	if len(l.b) < size {
		return l.short()
	}
	header := l.b[:size]
	body := l.after(size)
	if radioFlags&radioPadding != 0 {
		body = l.after((size + 3) &^ 3)
	}
	if n := len(body.b) - 4; radioFlags&radioChecksum != 0 && l.missing == 0 && n >= 0 {
		if d.radio.damaged(header, body.b[:n], binary.LittleEndian.Uint32(body.b[n:])) {
			return skip{reason: damagedWiFi}
		}
		body = body.first(n)
	}
	if flags&wifiProtected != 0 {
		var plain bool
		if body, plain = decrypted(body, aggregated); !plain {
			return skip{reason: encryptedWiFi}
		}
	}
	switch {
	case flags&wifiMoreFragments != 0 || header[22]&15 != 0:
		return skip{reason: fragmentedWiFi}
	case aggregated:
		return d.subframes(header, body)
	}
	d.senderAt(wifiSource(flags), header)
	return d.wifiPacket(header, body)
}

// wifiSource returns the offset of the source address in the header of a data frame with these flags.
func wifiSource(flags byte) int {
	switch flags & wifiFourAddresses {
	case wifiFourAddresses:
		return 24
	case wifiFromDS:
		return 16
	}
	return 10
}

// wifiHeader returns the size of the header of a data frame, and whether its body is an A-MSDU: several packets.
func wifiHeader(b []byte) (size int, aggregated bool) {
	size = 24
	if b[1]&wifiFourAddresses == wifiFourAddresses {
		size += 6
	}
	if hasQoS := b[0]&0x80 != 0; !hasQoS {
		return size, false
	}
	aggregated = size < len(b) && b[size]&0x80 != 0
	if b[1]&wifiOrder != 0 {
		size += 4
	}
	return size + 2, aggregated
}

// decrypted returns the plaintext body of a protected frame that the Wi-Fi adapter has already decrypted. It skips the
// cipher header if the adapter has left it in. ok is false if the body is still encrypted.
func decrypted(body layer, aggregated bool) (_ layer, ok bool) {
	for _, cipherHeader := range []int{0, 4, 8} {
		rest := body.after(cipherHeader)
		if (!aggregated && isSNAP(rest.b)) || (aggregated && isSNAP(rest.after(14).b)) {
			return rest, true
		}
	}
	return body, false
}

// subframes reads the packets of an A-MSDU. Each has two addresses, its length, and padding to 32 bits.
func (d *Decoder) subframes(header []byte, l layer) skip {
	const trailer = 20 // bytes that a cipher and the checksum may append; a packet is longer
	why := skip{reason: noTCP}
	for rest := len(l.b) + l.missing; rest > trailer; {
		if len(l.b) < 14 {
			return l.short()
		}
		size := 14 + int(l.u16(12))
		if size > rest {
			return skip{reason: malformed}
		}
		d.senderAt(6, l.b)
		if next := d.wifiPacket(header, l.first(size).after(14)); next != decoded && next.reason < why.reason {
			why = next
		}
		size = (size + 3) &^ 3
		l = l.after(size)
		rest -= size
	}
	if why.harmless() && len(d.found) > 0 {
		return decoded
	}
	return why
}

// wifiPacket reads a packet in a frame with this header.
func (d *Decoder) wifiPacket(header []byte, l layer) skip {
	if d.radio.repeated(header, l.b) {
		return skip{reason: repeatedWiFi}
	}
	if header[0]&0x80 != 0 && len(l.b) > 0 && l.b[0] <= 2 { // a mesh puts 6 bytes and up to two addresses first
		l = l.after(6 + 6*int(l.b[0]))
	}
	return d.llc(l)
}

// damaged reports whether the checksum of a frame is wrong.
func (r *radio) damaged(header, body []byte, checksum uint32) bool {
	right := crc32.Update(crc32.ChecksumIEEE(header), crc32.IEEETable, body) == checksum
	r.checksums = r.checksums || right
	return r.checksums && !right
}

// repeated reports whether a packet is a Wi-Fi duplicate: its sender retried the frame, or an access point relayed it.
// Such a duplicate must not count as a TCP retransmission.
func (r *radio) repeated(header, packet []byte) bool {
	if r.heard == nil {
		r.heard = new([1 << 12]heard)
	}
	h := fnv.New64a()
	_, _ = h.Write(packet) // it cannot fail
	this := heard{h.Sum64(), [6]byte(header[10:]), binary.LittleEndian.Uint16(header[22:])}
	before := &r.heard[this.hash%uint64(len(r.heard))]
	if before.hash == this.hash && (before.sender != this.sender || (*before == this && header[1]&wifiRetry != 0)) {
		return true
	}
	*before = this
	return false
}
