package packet

// MaxRemaining is the largest Remaining Length, which is also the largest variable byte integer.
const MaxRemaining = 268_435_455

// MaxSize is the size in bytes of the longest packet that the protocol allows: a fixed header of five bytes and
// MaxRemaining.
const MaxSize = 5 + MaxRemaining

// fixedFlags holds the flags that the standard prescribes in the first byte of each packet type. A packet with other
// flags is passed to checkFlags. The entry 0xFF matches no flags, and so forces that check for PUBLISH, whose flags
// vary, and for the forbidden type 0.
var fixedFlags = [16]byte{0: 0xFF, PUBLISH: 0xFF, PUBREL: 2, SUBSCRIBE: 2, UNSUBSCRIBE: 2}

// FrameType returns the packet type from the first byte of b, which must not be empty.
func FrameType(b []byte) Type { return Type(b[0] >> 4) }

// Frame finds the packet at the start of b. It returns the size n of the whole packet and the size hdr of its fixed
// header. If b does not yet hold the whole packet, n is 0. Flags, length and size limit are checked as soon as the
// bytes they need have arrived, before the body is complete. max is the maximum packet size in bytes, including the
// fixed header; 0 means no limit except the protocol's own. Errors are *Error.
//
// Frame does not know the protocol version: the caller must reject AUTH before 5.0.
func Frame(b []byte, max int) (n, hdr int, err error) {
	if len(b) == 0 {
		return 0, 0, nil
	}
	if flags := b[0] & 0x0F; flags != fixedFlags[b[0]>>4] {
		if err := checkFlags(b[0]); err != nil {
			return 0, 0, err
		}
	}
	if len(b) < 2 {
		return 0, 0, nil
	}
	if b[1] < 0x80 { // the common case: a length of one byte
		n = 2 + int(b[1])
		hdr = 2
	} else {
		size, used, err := varint(b[1:])
		if used == 0 {
			if err == errShort {
				err = nil // the length itself is incomplete
			}
			return 0, 0, err
		}
		n = 1 + used + size
		hdr = 1 + used
	}
	if max > 0 && n > max {
		return 0, 0, errTooLarge // [MQTT-3.1.2-24] [MQTT-3.2.2-15]
	}
	if len(b) < n {
		return 0, 0, nil
	}
	return n, hdr, nil
}

// FrameSize returns the size of the packet at the start of b, including its fixed header. It returns 0 if the size is
// not known yet.
func FrameSize(b []byte) int {
	if len(b) < 2 {
		return 0
	}
	size, used, err := varint(b[1:])
	if err != nil {
		return 0
	}
	return 1 + used + size
}

// IsTooLarge reports whether err means that Frame rejected a packet because it exceeds the limit.
func IsTooLarge(err error) bool { return err == errTooLarge }

// FrameLenient finds the packet at the start of b. Unlike Frame, it accepts a Remaining Length that is encoded in more
// bytes than necessary, which some MQTT 3.x clients send. It shortens such a length in place, so that the packet is
// b[skip:skip+n]. An MQTT 5 CONNECT must still use the shortest form.
func FrameLenient(b []byte, max int) (skip, n, hdr int, err error) {
	if n, hdr, err = Frame(b, max); err != errMinimal {
		return 0, n, hdr, err
	}
	last := 1
	size := int(b[1] & 0x7F)
	for b[last] >= 0x80 {
		last++
		size |= int(b[last]&0x7F) << (7 * (last - 1))
	}
	if FrameType(b) == CONNECT {
		level, known := connectLevel(b[last+1:])
		if !known && len(b) <= last+size {
			return 0, 0, 0, nil
		} else if known && level >= V5 {
			return 0, 0, 0, err // [MQTT-1.5.5-1]
		}
	}
	end := last // last byte of the length without its redundant bytes
	for end > 1 && b[end]&0x7F == 0 {
		end--
	}
	skip = last - end
	copy(b[1+skip:], b[1:end+1])
	b[skip] = b[0]
	b[last] &= 0x7F
	n, hdr, err = Frame(b[skip:], max)
	return skip, n, hdr, err
}

// connectLevel reads the protocol level from the body of a CONNECT. known is false while b is too short.
func connectLevel(b []byte) (level Version, known bool) {
	if len(b) < 2 {
		return 0, false
	}
	at := 2 + int(b[0])<<8 + int(b[1])
	switch {
	case at > 2+len("MQIsdp"):
		return V5, true // not MQTT at all
	case at >= len(b):
		return 0, false
	}
	return Version(b[at]) &^ levelBridge, true
}

// checkFlags checks a first byte whose flags differ from fixedFlags.
func checkFlags(first byte) error {
	if Type(first>>4) != PUBLISH {
		if first>>4 == 0 {
			return errType
		}
		return errFlags // [MQTT-2.1.3-1] [MQTT3-2.2.2-2]
	}
	switch qos := first >> 1 & 3; {
	case qos == 3:
		return errPublishQoS // [MQTT-3.3.1-4]
	case qos == 0 && first&8 != 0:
		return errPublishDup // [MQTT-3.3.1-2]
	}
	return nil
}
