package show

import (
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// AppendClean appends untrusted text so that it stays on one line and cannot control a terminal. Control
// characters, invisible characters and invalid UTF-8 are replaced by escapes such as \n, \x1b or \u202e. A
// backslash is not changed.
func AppendClean[S ~string | ~[]byte](b []byte, s S) []byte {
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c < 0x7F {
			b = append(b, c)
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(string(s[i:min(i+utf8.UTFMax, len(s))]))
		i += n
		switch {
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r == '\t':
			b = append(b, `\t`...)
		case r == utf8.RuneError && n == 1:
			b = hex.AppendEncode(append(b, '\\', 'x'), []byte{c})
		case unicode.IsControl(r): // all are below 0x100
			b = hex.AppendEncode(append(b, '\\', 'x'), []byte{byte(r)})
		case hidden(r):
			b = appendEscape(b, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}

// Clean returns s with control characters, invisible characters and invalid UTF-8 escaped, so that it is safe to print
// on one line of a terminal.
func Clean(s string) string { return string(AppendClean(nil, s)) }

// AppendCleanLines appends untrusted text to b, escaped so that it cannot control a terminal. It keeps newlines and
// tabs.
func AppendCleanLines(b, s []byte) []byte {
	from := 0
	for i, c := range s {
		if c == '\n' || c == '\t' {
			b = AppendClean(b, s[from:i])
			b = append(b, c)
			from = i + 1
		}
	}
	return AppendClean(b, s[from:])
}

// Width returns the number of terminal cells for a text created by AppendClean.
func Width(s string) int {
	n := 0
	for _, r := range s {
		n += runeWidth(r)
	}
	return n
}

// Fit truncates or pads s to exactly width terminal cells. Truncated text ends with "…". If right is true, the text is
// right-aligned.
func Fit(s string, width int, right bool) string {
	if width <= 0 {
		return ""
	}
	if w := Width(s); w > width {
		s = cutCells(s, width-1) + "…"
	}
	blanks := strings.Repeat(" ", max(width-Width(s), 0))
	if right {
		return blanks + s
	}
	return s + blanks
}

// cutCells returns the beginning of s that fits into width cells.
func cutCells(s string, width int) string {
	for i, r := range s {
		width -= runeWidth(r)
		if width < 0 {
			return s[:i]
		}
	}
	return s
}

// runeWidth returns 0 for combining characters, 2 for wide characters, and otherwise 1.
func runeWidth(r rune) int {
	switch {
	case r < 0x300:
		return 1
	case unicode.In(r, unicode.Mn, unicode.Me):
		return 0
	}
	if k := width.LookupRune(r).Kind(); k == width.EastAsianWide || k == width.EastAsianFullwidth { // also emoji
		return 2
	}
	return 1
}
