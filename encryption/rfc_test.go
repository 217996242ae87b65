package encryption

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hpke"
	"encoding/binary"
	"encoding/hex"
	"testing"
)

func unhex(t *testing.T, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestHKDF is test case 3 of RFC 5869: SHA-256 without salt and info.
func TestHKDF(t *testing.T) {
	got, err := derive(bytes.Repeat([]byte{0x0b}, 22), "", 42)
	want := unhex(t, "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8")
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%x, %v", got, err)
	}
}

// TestCOSE decrypts the messages of RFC 9052, appendix C.4, with the additional data and the nonces of this package.
// They use AES-CCM-16-64-128.
func TestCOSE(t *testing.T) {
	key := unhex(t, "849b5786457c1491be3a76dcea6c4271")
	protected := unhex(t, "a1010a")
	partial := unhex(t, "89f52f65a1c580930000000000") // the Base IV, to which 61a7 is added
	addPartialIV(partial, 0x61a7)
	for _, x := range []struct {
		name       string
		nonce      []byte
		ciphertext string
	}{
		{"C.4.1", unhex(t, "89f52f65a1c580933b5261a78c"), "5974e1b99a3a4cc09a659aa2e9e7fff161d38ce71cb45ce460ffb569"},
		{"C.4.2", partial, "252a8911d465c125b6764739700f0141ed09192de139e053bd09abca"},
	} {
		got, ok := openCCM(t, key, x.nonce, unhex(t, x.ciphertext), associated(protected, ""))
		if !ok || string(got) != "This is the content." {
			t.Errorf("%s: got %q, authentic %t; want the RFC's plain text, authentic", x.name, got, ok)
		}
	}
}

// openCCM decrypts with AES-CCM (RFC 3610), a nonce of 13 bytes and a tag of 8.
func openCCM(t *testing.T, key, nonce, ciphertext, additional []byte) (plain []byte, ok bool) {
	t.Helper()
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	const tag = 8
	length := len(ciphertext) - tag
	mask := make([]byte, aes.BlockSize)
	stream := cipher.NewCTR(block, append(append([]byte{1}, nonce...), 0, 0))
	stream.XORKeyStream(mask, mask)
	plain = make([]byte, length)
	stream.XORKeyStream(plain, ciphertext[:length])

	text := binary.BigEndian.AppendUint16(append([]byte{0x40 | (tag-2)/2<<3 | 1}, nonce...), uint16(length))
	text = append(binary.BigEndian.AppendUint16(text, uint16(len(additional))), additional...)
	pad := func() { text = append(text, make([]byte, -len(text)&(aes.BlockSize-1))...) }
	pad()
	text = append(text, plain...)
	pad()
	mac := make([]byte, len(text))
	cipher.NewCBCEncrypter(block, make([]byte, aes.BlockSize)).CryptBlocks(mac, text)
	for i, b := range mac[len(mac)-aes.BlockSize:][:tag] {
		mask[i] ^= b
	}
	return plain, bytes.Equal(mask[:tag], ciphertext[length:])
}

// TestHPKE opens the first message of RFC 9180, appendix A.1.1, with the type of key that devices have.
func TestHPKE(t *testing.T) {
	own, err := kemX25519.NewPrivateKey(unhex(t, "4612c550263fc8ad58375df3f557aac531d26850903e55a9f23f21d8534e8ac8"))
	if err != nil {
		t.Fatal(err)
	}
	encapsulated := unhex(t, "37fda3567bdbd628e88668c3c8d7e97d1d1253b6d4ea6d44c150f741f1bf4431")
	r, err := hpke.NewRecipient(encapsulated, own, hpke.HKDFSHA256(), hpke.AES128GCM(), []byte("Ode on a Grecian Urn"))
	if err != nil {
		t.Fatal(err)
	}
	sealed := "f938558b5d72f1a23810b4be2ab4f84331acc02fc97babc53a52ae8218a355a96d8770ac83d07bea87e13c512a"
	if got, err := r.Open([]byte("Count-0"), unhex(t, sealed)); err != nil || string(got) != "Beauty is truth, truth beauty" {
		t.Errorf("%q, %v", got, err)
	}
}
