package encryption

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"encoding/binary"
	"errors"
	"fmt"
)

// A key message brings a device its keys. It is retained on the device's topic, and only this device can open it:
//
//	1 byte    format, 1
//	2 bytes   KEM of the device's public key (RFC 9180)
//	8 bytes   number, which rises with each message of the authority
//	n bytes   HPKE, base mode, with HKDF-SHA256 and AES-256-GCM: encapsulated key and encrypted keys (key.go)
//	64 bytes  Ed25519 signature of the topic and all bytes before
//
// HPKE does not say who has sent a message, so the signature does.
const (
	grantFormat = 1
	grantHead   = 1 + 2 + 8
	grantLabel  = "myelin keys 1\x00"
)

// TopicOf returns the topic of a device's key message.
func TopicOf(device string) string { return "myelin/keys/" + device }

// Errors for key messages.
var (
	// ErrSigner means that a key message was not signed by this device's Authority.
	ErrSigner = errors.New("the key message is not signed by the authority of this device")
	// ErrOldGrant means that the device already has a newer key message.
	ErrOldGrant = errors.New("the key message is older than the last one")
)

// The key encapsulation mechanisms (KEMs) that a device can use. kemHybrid also resists quantum computers.
var (
	kemX25519 = hpke.DHKEM(ecdh.X25519())
	kemHybrid = hpke.MLKEM768X25519()
)

func kemWith(id uint16) (hpke.KEM, error) {
	for _, k := range []hpke.KEM{kemX25519, kemHybrid} {
		if k.ID() == id {
			return k, nil
		}
	}
	return nil, fmt.Errorf("the device's key has the unknown type %#x", id)
}

func signed(topic string, message []byte) []byte {
	return append([]byte(grantLabel+topic+"\x00"), message...)
}

// sealKeys creates a key message.
func sealKeys(device string, number uint64, keys []Key, to hpke.PublicKey, signer ed25519.PrivateKey) ([]byte, error) {
	var plain []byte
	for i := range keys {
		plain = keys[i].append(plain)
	}
	topic := TopicOf(device)
	b := binary.BigEndian.AppendUint16([]byte{grantFormat}, to.KEM().ID())
	b = binary.BigEndian.AppendUint64(b, number)
	sealed, err := hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(grantLabel+topic), plain)
	if err != nil {
		return nil, fmt.Errorf("encrypt the keys of %s: %w", device, err)
	}
	b = append(b, sealed...)
	return append(b, ed25519.Sign(signer, signed(topic, b))...), nil
}

// openKeys verifies and decrypts a key message, and returns its sequence number and keys. The parameter after is the
// highest sequence number that counts as outdated. For an outdated message, the error is ErrOldGrant.
func openKeys(device string, message []byte, after uint64, own hpke.PrivateKey, signer ed25519.PublicKey) (uint64, []Key, error) {
	topic := TopicOf(device)
	end := len(message) - ed25519.SignatureSize
	if end < grantHead || message[0] != grantFormat || !ed25519.Verify(signer, signed(topic, message[:end]), message[end:]) {
		return 0, nil, ErrSigner
	}
	number := binary.BigEndian.Uint64(message[3:])
	if number <= after {
		return number, nil, ErrOldGrant
	}
	if id := binary.BigEndian.Uint16(message[1:]); id != own.KEM().ID() {
		return number, nil, fmt.Errorf("the key message is for a key of type %#x, and not for this device", id)
	}
	plain, err := hpke.Open(own, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(grantLabel+topic), message[grantHead:end])
	if err != nil {
		return number, nil, fmt.Errorf("the key message is for another device: %w", err)
	}
	keys, err := parseKeys(plain)
	if err != nil {
		return number, nil, fmt.Errorf("read the key message: %w", err)
	}
	return number, keys, nil
}
