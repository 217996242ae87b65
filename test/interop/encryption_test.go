package interop

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/encryption"
)

// decrypt runs the program in js/decrypt.js.
func decrypt(t *testing.T, secret []byte, algorithm, topic, sealed string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), "node", "js/decrypt.js", hex.EncodeToString(secret), algorithm, topic, sealed)
	c.Stderr = os.Stderr
	out, err := c.Output()
	if err != nil {
		t.Errorf("%s: %v", sealed, err)
	}
	return string(out)
}

// TestEncryption decrypts payloads with Node's functions: those in docs/reference/encryption.md, and one of each
// algorithm and length.
func TestEncryption(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/encryption.md")
	if err != nil {
		t.Fatal(err)
	}
	secret := make([]byte, 32)
	for i := range secret {
		secret[i] = byte(i)
	}
	vectors := regexp.MustCompile(`(?m)^\| (\S+) \|.*`+"`(83[0-9a-f]{60,})`").FindAllStringSubmatch(string(doc), -1)
	if len(vectors) != 3 {
		t.Errorf("the document has %d vectors", len(vectors))
	}
	for _, v := range vectors {
		if got := decrypt(t, secret, v[1], "home/kitchen", v[2]); got != "21.5" {
			t.Errorf("%s decrypts to %q, want \"21.5\"", v[2], got)
		}
	}

	dir := t.TempDir()
	authority, err := encryption.NewAuthority(filepath.Join(dir, "authority"))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "device")
	d, err := encryption.NewDevice(file, "device", authority.PublicKey(), encryption.X25519)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range []encryption.Algorithm{encryption.AES128GCM, encryption.AES256GCM, encryption.ChaCha20Poly1305} {
		topic := strings.ToLower(a.String()) + "/" + strings.Repeat("long/", 8)
		if err := authority.NewKey(topic, a); err != nil {
			t.Fatal(err)
		}
		if err := authority.Grant("device", d.PublicKey(), topic); err != nil {
			t.Fatal(err)
		}
		messages, err := authority.Messages()
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Update(messages[0].Payload); err != nil {
			t.Fatal(err)
		}
		var stored struct{ Keys []encryption.Key }
		if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &stored) != nil {
			t.Fatal(err)
		}
		for _, n := range []int{1, 300, 20_000} {
			text := strings.Repeat("é", n)
			sealed, err := d.Seal(topic, []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			if got := decrypt(t, stored.Keys[len(stored.Keys)-1].Secret, a.String(), topic, hex.EncodeToString(sealed)); got != text {
				t.Errorf("%s, %d bytes: decrypted %.20q, want %.20q", a, 2*n, got, text)
			}
		}
	}
}
