package encryption

import (
	"testing"
	"time"
)

// BenchmarkSeal and BenchmarkOpen measure the cost of a message of 100 bytes.
func BenchmarkSeal(b *testing.B) {
	for _, a := range []Algorithm{AES128GCM, ChaCha20Poly1305} {
		b.Run(a.String(), func(b *testing.B) {
			d := member(b, a)
			payload := make([]byte, 100)
			for b.Loop() {
				if _, err := d.Seal("home/kitchen", payload); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkOpen(b *testing.B) {
	for _, a := range []Algorithm{AES128GCM, ChaCha20Poly1305} {
		b.Run(a.String(), func(b *testing.B) {
			d := member(b, a)
			sealed, err := d.Seal("home/kitchen", make([]byte, 100))
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				if _, err := d.Open("home/kitchen", sealed, true); err != nil { // retained, as it comes again and again
					b.Fatal(err)
				}
			}
		})
	}
}

// member returns a device in memory with a key for home/#.
func member(b *testing.B, a Algorithm) *Device {
	b.Helper()
	private, err := kemX25519.GenerateKey()
	if err != nil {
		b.Fatal(err)
	}
	secret, err := private.Bytes()
	if err != nil {
		b.Fatal(err)
	}
	d, err := newDevice("", deviceFile{Name: "d", KEM: kemX25519.ID(), PrivateKey: secret, Keys: []Key{
		{ID: 1, Topics: "home/#", Algorithm: a, Secret: make([]byte, secretBytes), Sender: 1, From: time.Unix(1, 0)},
	}})
	if err != nil {
		b.Fatal(err)
	}
	return d
}
