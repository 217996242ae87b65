package phrase

import (
	"strings"
	"testing"
)

func TestPhrases(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Cut("abc", 3), "abc"},
		{Cut("aä", 2), "a"},
		{Cut("😀", 3), ""},
		{Cut("\x80\x80\x80\x80\x80\x80", 5), "\x80\x80"},
		{Shorten("abc", 3), "abc"},
		{Shorten("abcd", 3), "abc..."},
		{Printable("ä\x1b[0m\n\u0085\u2028\xff"), "ä?[0m????"},
		{Count(1, "byte"), "1 byte"},
		{Count(0, "byte"), "0 bytes"},
		{Grouped("-123"), "-123"},
		{Grouped("-1234567.1234 ms"), "-1,234,567.1234 ms"},
		{Grouped("+Inf"), "+Inf"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestEscaping(t *testing.T) {
	const text, want = "kü€\t\x1b[2J\r\x7f\u009b\u202e\xff.\n", "kü€\t" + `\u001b[2J\u000d\u007f\u009b\u202e\ufffd.` + "\n"
	for cut := range len(text) {
		var got strings.Builder
		w := Escaping(&got)
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		if got.String() != want {
			t.Errorf("cut at %d: got %q, want %q", cut, got.String(), want)
		}
	}
}
