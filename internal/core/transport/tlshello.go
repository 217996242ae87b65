package transport

import "encoding/binary"

// recordLimit returns the maximum plaintext size per record that a client requests in its ClientHello, or 0 for no
// limit. b starts with the first record of the ClientHello.
//
// Package tls neither confirms the extensions that carry this limit nor exposes their values, but a sender may always
// use smaller records. Refusing a malformed message is left to package tls.
func recordLimit(b []byte) uint16 {
	const (
		fixed             = 5 + 4 + 2 + 32 // headers of record and message, version, random
		maxFragmentLength = 1              // [RFC 6066 4]
		recordSizeLimit   = 28             // [RFC 8449 4]
	)
	if len(b) < fixed {
		return 0
	}
	b, _ = vector(b[3:], 2)
	b = b[min(fixed-5, len(b)):]
	_, b = vector(b, 1) // session
	_, b = vector(b, 2) // cipher suites
	_, b = vector(b, 1) // compression methods
	b, _ = vector(b, 2) // extensions
	limit := uint16(0)
	for len(b) >= 4 {
		kind := binary.BigEndian.Uint16(b)
		var v []byte
		switch v, b = vector(b[2:], 2); {
		case kind == maxFragmentLength && len(v) == 1 && v[0] >= 1 && v[0] <= 4:
			limit = 256 << v[0]
		case kind == recordSizeLimit && len(v) == 2: // takes precedence
			n := binary.BigEndian.Uint16(v)
			if n >= 16<<10 {
				return 0
			}
			return max(n, 64) - 1 // in TLS 1.3 the content type counts
		}
	}
	return limit
}

// vector returns the length-prefixed field at the start of b, and the rest of b. size is the width of the prefix in
// bytes. If b is too short, the field is truncated.
func vector(b []byte, size int) (field, rest []byte) {
	if len(b) < size {
		return nil, nil
	}
	n := 0
	for _, x := range b[:size] {
		n = n<<8 | int(x)
	}
	end := min(size+n, len(b))
	return b[size:end], b[end:]
}
