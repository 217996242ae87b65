package phrase

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// Escaping returns a writer that makes untrusted text safe for a terminal. It escapes control characters (except line
// feeds and tabs), bidirectional controls and invalid UTF-8. The escapes have the form \uXXXX, so JSON keeps its
// meaning. The writer is not safe for concurrent use.
func Escaping(w io.Writer) io.Writer { return &escaping{to: w} }

type escaping struct {
	to      io.Writer
	partial []byte // the start of a character that the next write completes
}

func (e *escaping) Write(b []byte) (int, error) {
	text := b
	if len(e.partial) > 0 {
		text = append(e.partial, b...)
		e.partial = nil
	}
	var out []byte // stays nil while nothing needs an escape
	from := 0
	i := 0
	for i < len(text) {
		if c := text[i]; (c >= ' ' && c < 0x7F) || c == '\n' || c == '\t' {
			i++
			continue
		}
		if !utf8.FullRune(text[i:]) {
			e.partial = append(e.partial, text[i:]...)
			break
		}
		r, n := utf8.DecodeRune(text[i:])
		if (r == utf8.RuneError && n == 1) || unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			out = fmt.Appendf(append(out, text[from:i]...), `\u%04x`, r)
			from = i + n
		}
		i += n
	}
	if out == nil {
		out = text[:i]
	} else {
		out = append(out, text[from:i]...)
	}
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}
