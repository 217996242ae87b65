package interop

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// TestBearSSL checks that a client with a buffer of 1 KiB gets many small messages at once, and a large one.
func TestBearSSL(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		program := s.file("bearssl")
		if out, err := exec.Command("cc", "-o", program, "testdata/bearssl.c", "-lbearssl").CombinedOutput(); err != nil {
			t.Fatalf("cc: %v; deps.sh installs BearSSL\n%s", err, out)
		}
		// The client gets its own messages back.
		messages := strings.Repeat("\x30\x44\x00\x06open/a"+strings.Repeat("s", 60), 50) +
			"\x30\x80\x20\x00\x06open/a" + strings.Repeat("l", 4096-8)
		const subscribe, subscribed = "\x82\x0b\x00\x01\x00\x06open/a\x00", "\x90\x03\x00\x01\x00"
		want := welcome + subscribed + messages

		nc, err := net.DialTimeout("tcp", s.listeners["plain"], patience)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		socket, err := nc.(*net.TCPConn).File()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var problem strings.Builder
		c := exec.CommandContext(ctx, program, strconv.Itoa(len(want)))
		c.Stdin, c.Stderr, c.ExtraFiles = strings.NewReader(hello+subscribe+messages), &problem, []*os.File{socket}
		if got, err := c.Output(); err != nil || string(got) != want {
			t.Errorf("got %d bytes, want %d: %v: %s", len(got), len(want), err, &problem)
		}
	})
}
