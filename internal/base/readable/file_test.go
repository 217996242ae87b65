package readable

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFileLimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := File(name, 5); err != nil || string(b) != "12345" {
		t.Errorf("at the limit: %q, %v", b, err)
	}
	if _, err := File(name, 4); err == nil || Cause(err).Error() != "it is larger than 4 bytes" {
		t.Errorf("above the limit: %v", err)
	}
}

func TestLargeFileIsNotRead(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := All(f, 4); !errors.Is(err, TooLarge(4)) || remaining(f) != 5 {
		t.Errorf("got %v with %d bytes left, want a refusal with 5 left", err, remaining(f))
	}
	if _, err := f.Seek(1, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	if b, err := All(f, 4); err != nil || string(b) != "2345" {
		t.Errorf("the rest of the file: %q, %v", b, err)
	}
}

func TestStreamLimits(t *testing.T) {
	if _, err := All(strings.NewReader("12345"), 4); !errors.Is(err, TooLarge(4)) {
		t.Errorf("a stream above the limit: %v", err)
	}
	for _, size := range []int{0, 1 << 20, 2<<20 - 1, 2 << 20} {
		if b, err := All(bytes.NewReader(make([]byte, size)), 2<<20); err != nil || len(b) != size {
			t.Errorf("%d bytes: got %d, %v", size, len(b), err)
		}
	}
	next := Lines(strings.NewReader("1234\n12345\n"), 4)
	if line, err := next(); err != nil || string(line) != "1234" {
		t.Errorf("a line at the limit: %q, %v", line, err)
	}
	if _, err := next(); !errors.Is(err, TooLarge(4)) {
		t.Errorf("a line above the limit: %v", err)
	}
}

// talkative is a connection whose peer never stops sending.
type talkative struct{ net.Conn }

func (talkative) Read(b []byte) (int, error) { return copy(b, "xxx"), nil }

func TestConnLimit(t *testing.T) {
	if b, err := io.ReadAll(Conn(talkative{}, 4)); string(b) != "xxxx" || !errors.Is(err, TooLarge(4)) {
		t.Errorf("got %q, %v", b, err)
	}
}

func TestLongLines(t *testing.T) {
	for _, size := range []int{64<<10 - 1, 64 << 10, 64<<10 + 1, 200_000} {
		want := strings.Repeat("0123456", size)[:size]
		next := Lines(strings.NewReader(want+"\n"+want), size)
		for range 2 {
			if line, err := next(); err != nil || string(line) != want {
				t.Errorf("%d bytes: got %d, %v", size, len(line), err)
			}
		}
		if _, err := next(); !errors.Is(err, io.EOF) {
			t.Errorf("%d bytes: got %v after the last line", size, err)
		}
	}
}
