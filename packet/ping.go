package packet

// Pingreq is a PINGREQ packet, which a client sends to check that the server is alive.
type Pingreq struct{}

// Pingresp is the response to a PINGREQ.
type Pingresp struct{}

// Parse checks b, which must be exactly one packet as found by Frame. Errors are *Error.
func (*Pingreq) Parse(b []byte, hdr int, _ Version) error { return noBody(b, hdr) }

// Type returns PINGREQ.
func (*Pingreq) Type() Type { return PINGREQ }

// Append implements Packet.
func (*Pingreq) Append(dst []byte, _ Version) []byte { return append(dst, PINGREQ.first(), 0) }

// Length implements Packet.
func (*Pingreq) Length(Version) int { return 2 }

// String returns "PINGREQ".
func (*Pingreq) String() string { return PINGREQ.String() }

// Parse checks b, which must be exactly one packet as found by Frame. Errors are *Error.
func (*Pingresp) Parse(b []byte, hdr int, _ Version) error { return noBody(b, hdr) }

// Type returns PINGRESP.
func (*Pingresp) Type() Type { return PINGRESP }

// Append implements Packet.
func (*Pingresp) Append(dst []byte, _ Version) []byte { return append(dst, PINGRESP.first(), 0) }

// Length implements Packet.
func (*Pingresp) Length(Version) int { return 2 }

// String returns "PINGRESP".
func (*Pingresp) String() string { return PINGRESP.String() }

func noBody(b []byte, hdr int) error {
	if len(b) != hdr {
		return errBody
	}
	return nil
}
