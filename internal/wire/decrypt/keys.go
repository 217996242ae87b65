// Package decrypt decrypts captured TLS connections with the keys that one side wrote to a key log file, in the format
// of SSLKEYLOGFILE. It supports TLS 1.3, and TLS 1.2 with AES-GCM and ChaCha20-Poly1305.
//
// Start with Session in session.go. Keys in this file reads the key log.
package decrypt

import (
	"bytes"
	"encoding/hex"
)

// label is the kind of a secret in a key log.
type label uint8

const (
	masterSecret label = iota + 1 // TLS 1.2
	clientHandshake
	serverHandshake
	clientTraffic
	serverTraffic
)

// labelOf returns the label for a name in a key log, or 0 if decryption does not need that secret.
func labelOf(name []byte) label {
	switch string(name) {
	case "CLIENT_RANDOM":
		return masterSecret
	case "CLIENT_HANDSHAKE_TRAFFIC_SECRET":
		return clientHandshake
	case "SERVER_HANDSHAKE_TRAFFIC_SECRET":
		return serverHandshake
	case "CLIENT_TRAFFIC_SECRET_0":
		return clientTraffic
	case "SERVER_TRAFFIC_SECRET_0":
		return serverTraffic
	}
	return 0
}

// maxSecrets limits the secrets in memory.
const maxSecrets = 2_000_000

// maxLine is longer than any line with a secret, in bytes.
const maxLine = 1 << 10

// secretID identifies a secret by its label and by the random value in the connection's ClientHello.
type secretID struct {
	label  label
	random [32]byte
}

// Keys are the secrets of key logs. The zero value is empty and ready to use.
type Keys struct {
	// More, if set, returns what was appended to the key log since the last call. It is called when a secret is
	// missing, because a live capture may be faster than the program that writes the log.
	More func() []byte

	secrets map[secretID][]byte
	partial []byte // the last line of More, until it is complete
}

// Add reads lines of a key log. Lines that are not understood are ignored, as the format demands. It returns the number
// of secrets.
func (k *Keys) Add(keylog []byte) (n int) {
	for line := range bytes.Lines(keylog) {
		fields := bytes.Fields(line)
		if len(fields) != 3 || len(k.secrets) >= maxSecrets {
			continue
		}
		id := secretID{label: labelOf(fields[0])}
		if id.label == 0 || len(fields[1]) != 2*len(id.random) || len(fields[2]) > 128 {
			continue
		}
		secret := make([]byte, hex.DecodedLen(len(fields[2])))
		if _, err := hex.Decode(id.random[:], fields[1]); err != nil {
			continue
		}
		if _, err := hex.Decode(secret, fields[2]); err != nil {
			continue
		}
		if k.secrets == nil {
			k.secrets = map[secretID][]byte{}
		}
		k.secrets[id] = secret
		n++
	}
	return n
}

// Empty reports whether there are no secrets at all.
func (k *Keys) Empty() bool { return len(k.secrets) == 0 }

// find returns a secret, or nil.
func (k *Keys) find(l label, random [32]byte) []byte {
	id := secretID{l, random}
	if s := k.secrets[id]; s != nil || k.More == nil {
		return s
	}
	k.partial = append(k.partial, k.More()...)
	end := bytes.LastIndexByte(k.partial, '\n') + 1
	k.Add(k.partial[:end])
	k.partial = bytes.Clone(k.partial[end:min(end+maxLine, len(k.partial))])
	return k.secrets[id]
}
