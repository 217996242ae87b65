package interop

import (
	"strconv"
	"strings"
	"testing"
)

// TestBearSSL checks that a client with a buffer of 1 KiB gets many small messages at once, and a large one.
func TestBearSSL(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		// The client gets its own messages back.
		messages := strings.Repeat("\x30\x44\x00\x06open/a"+strings.Repeat("s", 60), 50) +
			"\x30\x80\x20\x00\x06open/a" + strings.Repeat("l", 4096-8)
		const subscribe, subscribed = "\x82\x0b\x00\x01\x00\x06open/a\x00", "\x90\x03\x00\x01\x00"
		want := welcome + subscribed + messages

		got, err := overSocket(t, s.listeners["plain"], hello+subscribe+messages,
			compile(t, "bearssl", "-lbearssl"), strconv.Itoa(len(want)))
		if err != nil || got != want {
			t.Errorf("got %d bytes, want %d: %v", len(got), len(want), err)
		}
	})
}
