package decrypt

import (
	"bytes"
	"strings"
	"testing"
)

// TestKeys: lines that are not understood are ignored, and a line that a program is still writing is read later.
func TestKeys(t *testing.T) {
	random := strings.Repeat("aB", 32)
	line := "CLIENT_RANDOM " + random + " 0102"
	var k Keys
	if n := k.Add([]byte("# a comment\n\nEXPORTER_SECRET " + random + " 01\nCLIENT_RANDOM zz 01\n" + line + "\r\n")); n != 1 {
		t.Errorf("got %d secrets, want 1", n)
	}
	id := [32]byte(bytes.Repeat([]byte{0xAB}, 32))
	if got := k.find(masterSecret, id); !bytes.Equal(got, []byte{1, 2}) {
		t.Errorf("got the secret %x, want 0102", got)
	}
	rest := "SERVER_TRAFFIC_SECRET_0 " + random + " 0304\n"
	k.More = func() []byte {
		part := rest[:min(50, len(rest))]
		rest = rest[len(part):]
		return []byte(part)
	}
	for _, want := range []string{"", "\x03\x04"} {
		if got := k.find(serverTraffic, id); string(got) != want {
			t.Errorf("%x, want %x", got, want)
		}
	}
}
