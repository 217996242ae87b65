package decrypt

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"hash"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// suite describes a cipher suite.
type suite struct {
	hash   func() hash.Hash
	key    int // bytes
	iv     int // bytes that the handshake derives
	chacha bool
}

// suiteOf returns a cipher suite by its number. ok is false if it is not supported.
func suiteOf(id uint16) (s suite, ok bool) {
	switch id {
	case tls.TLS_AES_128_GCM_SHA256:
		return suite{sha256.New, 16, 12, false}, true
	case tls.TLS_AES_256_GCM_SHA384:
		return suite{sha512.New384, 32, 12, false}, true
	case tls.TLS_CHACHA20_POLY1305_SHA256,
		tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256:
		return suite{sha256.New, 32, 12, true}, true
	case tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:
		return suite{sha256.New, 16, 4, false}, true
	case tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:
		return suite{sha512.New384, 32, 4, false}, true
	}
	return suite{}, false
}

// direction decrypts the records of one side with one key.
type direction struct {
	suite  suite
	secret []byte // of TLS 1.3, from which the next key is derived
	aead   cipher.AEAD
	iv     []byte
}

func newDirection(s suite, key, iv []byte) (*direction, error) {
	d := &direction{suite: s, iv: iv}
	var err error
	if s.chacha {
		d.aead, err = chacha20poly1305.New(key)
		return d, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	d.aead, err = cipher.NewGCM(block)
	return d, err
}

// directionOf13 derives the key of TLS 1.3 from a traffic secret. [RFC 8446 7.3]
func directionOf13(s suite, secret []byte) (*direction, error) {
	key, err := expandLabel(s, secret, "key", s.key)
	if err != nil {
		return nil, err
	}
	iv, err := expandLabel(s, secret, "iv", s.iv)
	if err != nil {
		return nil, err
	}
	d, err := newDirection(s, key, iv)
	if err == nil {
		d.secret = secret
	}
	return d, err
}

// updated returns a new direction with the key that replaces d's key after a TLS KeyUpdate message. [RFC 8446 7.2]
func (d *direction) updated() (*direction, error) {
	secret, err := expandLabel(d.suite, d.secret, "traffic upd", len(d.secret))
	if err != nil {
		return nil, err
	}
	return directionOf13(d.suite, secret)
}

func expandLabel(s suite, secret []byte, label string, size int) ([]byte, error) {
	label = "tls13 " + label
	info := binary.BigEndian.AppendUint16(nil, uint16(size))
	info = append(append(info, byte(len(label))), label...)
	return hkdf.Expand(s.hash, secret, string(append(info, 0)), size)
}

// directionsOf12 derives the keys of TLS 1.2 from the master secret. [RFC 5246 6.3]
func directionsOf12(s suite, master, clientRandom, serverRandom []byte) (client, server *direction, err error) {
	seed := slices.Concat([]byte("key expansion"), serverRandom, clientRandom)
	mac := func(parts ...[]byte) []byte {
		h := hmac.New(s.hash, master)
		h.Write(slices.Concat(parts...))
		return h.Sum(nil)
	}
	var block []byte
	for a := mac(seed); len(block) < 2*(s.key+s.iv); a = mac(a) {
		block = append(block, mac(a, seed)...)
	}
	ivs := block[2*s.key:]
	if client, err = newDirection(s, block[:s.key], ivs[:s.iv]); err != nil {
		return nil, nil, err
	}
	server, err = newDirection(s, block[s.key:2*s.key], ivs[s.iv:2*s.iv])
	return client, server, err
}

// open decrypts a record, which includes its header. ok is false if the key or the sequence number seq is wrong.
func (d *direction) open(record []byte, seq uint64) (plain []byte, ok bool) {
	body := record[headerSize:]
	nonce := make([]byte, 12)
	if len(d.iv) == 4 { // the rest of the nonce precedes the text
		if len(body) < 8 {
			return nil, false
		}
		copy(nonce, d.iv)
		copy(nonce[4:], body[:8])
		body = body[8:]
	} else {
		binary.BigEndian.PutUint64(nonce[4:], seq)
		subtle.XORBytes(nonce, nonce, d.iv)
	}
	extra := record[:headerSize]
	if d.secret == nil { // TLS 1.2
		extra = binary.BigEndian.AppendUint64(nil, seq)
		extra = append(extra, record[:3]...)
		extra = binary.BigEndian.AppendUint16(extra, uint16(max(len(body)-d.aead.Overhead(), 0)))
	}
	plain, err := d.aead.Open(nil, nonce, body, extra)
	return plain, err == nil
}

// content returns the real type and the content of a decrypted record. kind is the type in the record's header. In TLS
// 1.3 the real type is the last nonzero byte of the plaintext. [RFC 8446 5.2]
func (d *direction) content(kind byte, text []byte) (byte, []byte) {
	if d.secret == nil {
		return kind, text
	}
	if text = bytes.TrimRight(text, "\x00"); len(text) == 0 {
		return 0, nil
	}
	return text[len(text)-1], text[:len(text)-1]
}

// suiteName returns the name of a cipher suite. It also knows suites that small devices use and that crypto/tls lacks.
func suiteName(id uint16) string {
	return cmp.Or(map[uint16]string{
		0x0033: "TLS_DHE_RSA_WITH_AES_128_CBC_SHA",
		0x0039: "TLS_DHE_RSA_WITH_AES_256_CBC_SHA",
		0x003D: "TLS_RSA_WITH_AES_256_CBC_SHA256",
		0x0067: "TLS_DHE_RSA_WITH_AES_128_CBC_SHA256",
		0x006B: "TLS_DHE_RSA_WITH_AES_256_CBC_SHA256",
		0x008C: "TLS_PSK_WITH_AES_128_CBC_SHA",
		0x008D: "TLS_PSK_WITH_AES_256_CBC_SHA",
		0x009E: "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256",
		0x009F: "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384",
		0x00A8: "TLS_PSK_WITH_AES_128_GCM_SHA256",
		0x00A9: "TLS_PSK_WITH_AES_256_GCM_SHA384",
		0x00AE: "TLS_PSK_WITH_AES_128_CBC_SHA256",
		0x1304: "TLS_AES_128_CCM_SHA256",
		0x1305: "TLS_AES_128_CCM_8_SHA256",
		0xC024: "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384",
		0xC028: "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384",
		0xC037: "TLS_ECDHE_PSK_WITH_AES_128_CBC_SHA256",
		0xC0A4: "TLS_PSK_WITH_AES_128_CCM",
		0xC0A8: "TLS_PSK_WITH_AES_128_CCM_8",
		0xC0AC: "TLS_ECDHE_ECDSA_WITH_AES_128_CCM",
		0xC0AE: "TLS_ECDHE_ECDSA_WITH_AES_128_CCM_8",
		0xCCAB: "TLS_PSK_WITH_CHACHA20_POLY1305_SHA256",
	}[id], tls.CipherSuiteName(id))
}
