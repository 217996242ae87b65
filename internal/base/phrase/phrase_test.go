package phrase

import "testing"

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
