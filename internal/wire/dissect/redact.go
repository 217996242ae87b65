package dissect

import "github.com/myelin-mqtt/myelin/packet"

// MayHoldSecrets reports whether packets of a type can contain passwords or tokens of the connection.
func MayHoldSecrets(t packet.Type) bool {
	return t == packet.CONNECT || t == packet.CONNACK || t == packet.AUTH
}

// Redact overwrites the passwords and tokens in a packet with asterisks. It preserves lengths, so the packet stays
// valid. In a malformed packet it overwrites everything from the fault onward, because a password could be anywhere
// after it.
func Redact(b []byte, v packet.Version) {
	if len(b) == 0 || !MayHoldSecrets(packet.FrameType(b)) {
		return
	}
	fields, fault := Packet(b, len(b), v)
	for _, f := range fields {
		if f.Secret {
			Overwrite(secretPart(b[f.At:f.At+f.Size], f.Name))
		}
	}
	if fault != nil {
		header := 2 // a changed Remaining Length would describe another packet
		for header < min(len(b), 5) && b[header-1]&0x80 != 0 {
			header++
		}
		Overwrite(b[min(max(fault.At, header), len(b)):])
	}
}

// Overwrite fills b with asterisks.
func Overwrite(b []byte) {
	for i := range b {
		b[i] = '*'
	}
}

// secretPart returns the part of the encoded field b that must be redacted. It skips the length prefixes, any property
// identifier, and the name of a user property.
func secretPart(b []byte, name string) []byte {
	skip := 2
	switch name {
	case packet.PropAuthData.String():
		skip = 3
	case packet.PropUser.String():
		skip = 5 + int(b[1])<<8 + int(b[2])
	}
	return b[skip:]
}
