package encryption

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"
)

// Algorithm is a COSE algorithm for authenticated encryption (RFC 9053).
type Algorithm uint8

// Algorithms. The default is AES-128-GCM, which is the fastest with hardware support. ChaCha20-Poly1305 is faster on
// processors without AES support.
const (
	AES128GCM        Algorithm = 1
	AES256GCM        Algorithm = 3
	ChaCha20Poly1305 Algorithm = 24
)

var algorithmNames = map[Algorithm]string{AES128GCM: "AES-128-GCM", AES256GCM: "AES-256-GCM", ChaCha20Poly1305: "ChaCha20-Poly1305"}

// String returns the algorithm's name as written in key files.
func (a Algorithm) String() string { return algorithmNames[a] }

// keyBytes returns the length of the key.
func (a Algorithm) keyBytes() int {
	if a == AES128GCM {
		return 16
	}
	return 32
}

// Errors for messages that cannot be opened. No payload is returned with any of them.
var (
	// ErrNotEncrypted means that a payload is not encrypted, although its topic has a key.
	ErrNotEncrypted = errors.New("the payload is not encrypted, but its topic has a key")
	// ErrNoKey means that this device does not have the key.
	ErrNoKey = errors.New("this device does not have the key of the payload")
	// ErrChanged means that the payload was changed after it was encrypted.
	ErrChanged = errors.New("the payload was changed")
	// ErrTopic means that the payload was encrypted for another topic.
	ErrTopic = errors.New("the payload was published to another topic")
	// ErrReplay means that the message was received before or is older than one that replaced it.
	ErrReplay = errors.New("the payload was received before")
)

const (
	nonceBytes = 12
	tagBytes   = 16
	// Overhead is the maximum number of bytes that encryption adds to a payload of up to 65,519 bytes.
	Overhead = 40
	// willSender is added to a device's sender number when it seals a will. A will is published long after it is
	// sealed, and would look outdated if it had the same sender as the device's later messages.
	willSender = 1 << 31
	// pageSender is the lowest sender number that the web page uses. Devices use lower numbers.
	pageSender = 1 << 30
	// maxCounter is the highest number of a message: 6 bytes.
	maxCounter = 1<<48 - 1
)

// header is the unencrypted metadata of a sealed payload. It names no algorithm, because the key determines that.
type header struct {
	key     uint16 // number of the key
	sender  uint32 // number of the sender
	topic   uint16 // see topicMark
	counter uint64 // number of the message, rising for each key and sender
}

// sealedHead is the beginning of each sealed payload: an array of 3, an empty protected header, and an unprotected one
// with 2 entries, of which the first is an identifier of 8 bytes.
const sealedHead = "\x83\x40\xA2\x04\x48"

// topicMark returns a short hash of topic, used to distinguish a message on the wrong topic from a damaged message. It
// only selects the error; security rests on the authentication tag.
func topicMark(topic string) uint16 {
	sum := sha256.Sum256([]byte(topic))
	return binary.BigEndian.Uint16(sum[:])
}

// append writes the beginning of a COSE_Encrypt0 structure (RFC 9052, section 5.2) for a ciphertext of n bytes. Its
// CBOR is always the same for the same values, so that a small device needs no CBOR library.
func (h header) append(b []byte, n int) []byte {
	b = append(b, sealedHead...)
	b = binary.BigEndian.AppendUint16(b, h.key)
	b = binary.BigEndian.AppendUint32(b, h.sender)
	b = binary.BigEndian.AppendUint16(b, h.topic)
	var counter [8]byte
	binary.BigEndian.PutUint64(counter[:], h.counter)
	short := counter[:]
	for len(short) > 1 && short[0] == 0 {
		short = short[1:]
	}
	b = append(b, 0x06, 0x40|byte(len(short))) // Partial IV
	b = append(b, short...)
	return appendLength(b, n) // ciphertext
}

// appendLength appends the CBOR header for a byte string of n bytes.
func appendLength(b []byte, n int) []byte {
	switch {
	case n < 24:
		return append(b, 0x40|byte(n))
	case n < 1<<8:
		return append(b, 0x58, byte(n))
	case n < 1<<16:
		return append(b, 0x59, byte(n>>8), byte(n))
	}
	return binary.BigEndian.AppendUint32(append(b, 0x5A), uint32(n))
}

// parse splits a sealed payload into header and ciphertext. It accepts only the exact encoding that header.append
// produces. It returns ErrNotEncrypted if b does not start like a sealed payload, and ErrChanged if the rest is
// malformed.
func parse(b []byte) (h header, ciphertext []byte, err error) {
	if !bytes.HasPrefix(b, []byte(sealedHead)) {
		return h, nil, ErrNotEncrypted
	}
	rest := b[len(sealedHead):]
	if len(rest) < 8+3+1+tagBytes {
		return h, nil, ErrChanged
	}
	h.key = binary.BigEndian.Uint16(rest)
	h.sender = binary.BigEndian.Uint32(rest[2:])
	h.topic = binary.BigEndian.Uint16(rest[6:])
	n := int(rest[9]) - 0x40
	rest = rest[8:]
	leadingZero := n > 1 && rest[2] == 0
	if rest[0] != 0x06 || n < 1 || n > 6 || leadingZero {
		return h, nil, ErrChanged
	}
	for _, x := range rest[2 : 2+n] {
		h.counter = h.counter<<8 | uint64(x)
	}
	rest = rest[2+n:]
	// The ciphertext ends with the payload, so its length is known.
	for _, head := range []int{1, 2, 3, 5} {
		if n := len(rest) - head; n >= tagBytes && string(appendLength(nil, n)) == string(rest[:head]) {
			return h, rest[head:], nil
		}
	}
	return h, nil, ErrChanged
}

// sealer encrypts and decrypts messages for one combination of sender and key.
type sealer struct {
	aead cipher.AEAD
	iv   [nonceBytes]byte
}

// newSealer derives the key and the IV of a sender from the secret that the group shares.
func newSealer(secret []byte, a Algorithm, h header) (*sealer, error) {
	info := append([]byte("myelin payload 1\x00"), byte(a))
	info = binary.BigEndian.AppendUint16(info, h.key)
	info = binary.BigEndian.AppendUint32(info, h.sender)
	n := a.keyBytes()
	both, err := derive(secret, string(info), n+nonceBytes)
	if err != nil {
		return nil, fmt.Errorf("derive the key of a sender: %w", err)
	}
	s := &sealer{}
	copy(s.iv[:], both[n:])
	if a == ChaCha20Poly1305 {
		s.aead, err = chacha20poly1305.New(both[:n])
		return s, err
	}
	block, err := aes.NewCipher(both[:n])
	if err != nil {
		return nil, err
	}
	s.aead, err = cipher.NewGCM(block)
	return s, err
}

// nonce combines the IV with the counter, as RFC 9052 does with a Partial IV.
func (s *sealer) nonce(counter uint64) (n [nonceBytes]byte) {
	n = s.iv
	addPartialIV(n[:], counter)
	return n
}

func addPartialIV(iv []byte, counter uint64) {
	for i := range 8 {
		iv[len(iv)-1-i] ^= byte(counter >> (8 * i))
	}
}

// derive derives n bytes from secret using HKDF-SHA256 without a salt.
func derive(secret []byte, info string, n int) ([]byte, error) {
	return hkdf.Key(sha256.New, secret, nil, info, n)
}

// associated returns the Enc_structure (RFC 9052, section 5.3) for a protected header and external data.
func associated(protected []byte, external string) []byte {
	b := append(make([]byte, 0, 24+len(protected)+len(external)), 0x83, 0x68)
	b = append(b, "Encrypt0"...)
	b = append(appendLength(b, len(protected)), protected...)
	return append(appendLength(b, len(external)), external...)
}

// seal encrypts a payload, and binds it to its topic as external data.
func (s *sealer) seal(h header, topic string, payload []byte) []byte {
	h.topic = topicMark(topic)
	b := h.append(make([]byte, 0, len(payload)+Overhead+2), len(payload)+tagBytes)
	nonce := s.nonce(h.counter)
	return s.aead.Seal(b, nonce[:], payload, associated(nil, topic))
}

func (s *sealer) open(h header, topic string, ciphertext []byte) ([]byte, error) {
	nonce := s.nonce(h.counter)
	payload, err := s.aead.Open(nil, nonce[:], ciphertext, associated(nil, topic))
	switch sameTopic := h.topic == topicMark(topic); {
	case err == nil && sameTopic:
		return payload, nil
	case err != nil && !sameTopic:
		return nil, ErrTopic
	}
	return nil, ErrChanged
}
