// Package hextext reads bytes from hexadecimal text, in the forms that people copy from terminals, logs and programs:
// xxd, hexdump, od, tcpdump -x, Wireshark's copies, escapes such as \x10, and lists such as 0x10, 0x2a.
package hextext

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Error says what in the text is not understood.
type Error struct {
	Line int
	Text string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Text) }

// ErrEmpty means that the text has no bytes.
var ErrEmpty = errors.New("no hexadecimal bytes in the text")

// maxBytes limits the size of the result. In a dump, a "*" line stands for any number of repeated lines, so even a
// short text could expand to a huge size.
const maxBytes = 64 << 20

// maxLine limits the length of a line, because splitting a line into words takes many times its size in memory.
const maxLine = 8 << 20

// Parse returns the blocks of bytes in a text. In a dump with offsets, a new block starts wherever the offsets restart.
// In other text, a new block starts after each empty line.
func Parse(text string) (blocks [][]byte, err error) {
	r := &reader{}
	for line := range strings.SplitSeq(text, "\n") {
		r.line++
		if err := r.add(line); err != nil {
			return nil, err
		}
	}
	r.end()
	if len(r.blocks) == 0 {
		return nil, ErrEmpty
	}
	return r.blocks, nil
}

// reader collects the bytes of lines.
type reader struct {
	line   int
	blocks [][]byte
	before int // bytes in blocks
	block  []byte
	repeat bool   // the line before was "*", which stands for repetitions of the one before
	row    []byte // the last line of a dump
	octal  bool   // its offsets are octal
	width  int    // digits of its offsets
}

func (r *reader) end() {
	if len(r.block) > 0 {
		r.blocks = append(r.blocks, r.block)
		r.before += len(r.block)
	}
	r.block = nil
	r.row = nil
	r.repeat = false
}

var (
	// dump matches a line with an offset: of xxd, tcpdump, hexdump, od and Wireshark.
	dump = regexp.MustCompile(`^\s*(?:0x)?([0-9A-Fa-f]{4,16})(:?)(?:\s+(\S.*))?$`)
	// group matches the hexadecimal groups at the start of a dump's line.
	group  = regexp.MustCompile(`^(?:[0-9A-Fa-f]{2}){1,16}(?:\s|$)`)
	escape = regexp.MustCompile(`\\(?:x[0-9A-Fa-f]{1,2}|[0-7]{1,3}|.)`)
	// comment matches the parts of source code that are not data: comments, casts and length declarations.
	comment = regexp.MustCompile(`/\*.*?\*/|(?://|#).*|\(byte\)|unsigned int \w+ = \d+;`)
	// header matches the numbers of columns that PowerShell prints above a dump.
	header = regexp.MustCompile(`^\s+00 01 02 03 04 05 06 07 08 09 0A 0B 0C 0D 0E 0F$`)
)

func (r *reader) add(line string) error {
	if len(line) > maxLine {
		return &Error{r.line, "it is longer than 8 MiB"}
	}
	line = strings.TrimRight(line, " \t\r")
	if strings.TrimSpace(line) == "*" && r.row != nil {
		r.repeat = true
		return nil
	}
	if m := dump.FindStringSubmatch(line); m != nil && r.isDump(m) {
		return r.dumpLine(m[1], m[2] != "", m[3])
	}
	if header.MatchString(line) {
		return nil
	}
	if strings.TrimSpace(line) == "" {
		if r.row == nil { // a dump ends where the offsets begin again
			r.end()
		}
		return nil
	}
	b, err := r.plain(line)
	if err != nil {
		return err
	}
	if r.before+len(r.block)+len(b) > maxBytes {
		return &Error{r.line, "the text stands for more than 64 MiB"}
	}
	r.block = append(r.block, b...)
	return nil
}

// isDump reports whether a line belongs to a hex dump, that is, whether its first number is an offset rather than data.
// The main clue is whether that number equals the count of bytes read so far. m holds the line's submatches for the
// regular expression named dump.
func (r *reader) isDump(m []string) bool {
	if m[2] != "" {
		return true
	}
	at, err := strconv.ParseUint(m[1], 16, 64)
	octal, _ := strconv.ParseUint(m[1], 8, 64)
	expected := uint64(len(r.block))
	if err != nil {
		return false
	}
	if at == 0 {
		if m[3] == "" {
			return r.row != nil
		}
		// Zeros are an offset if bytes follow in groups of another width, as in "0000   10 2a".
		next, _, _ := strings.Cut(strings.TrimSpace(m[3]), " ")
		narrower := len(next) == 2 || (len(m[1]) > 4 && len(next) == 4)
		return len(m[1]) >= 4 && narrower
	}
	if r.row == nil {
		return false
	}
	last := m[3] == "" && (at+1 == expected || octal+1 == expected)
	continues := at == expected || octal == expected
	sameWidth := m[3] != "" && len(m[1]) == r.width
	return continues || r.repeat || last || sameWidth
}

// dumpLine adds a line of a dump.
func (r *reader) dumpLine(offset string, colon bool, rest string) error {
	row, words := dumpRow(rest, colon)
	short := len(offset) == 7 && !colon // of hexdump without -C, or of od
	if len(row) > 0 {
		r.octal = short && !words
		r.width = len(offset)
	}
	at, err := strconv.ParseUint(offset, 16, 63)
	if octal, bad := strconv.ParseUint(offset, 8, 63); bad == nil && short {
		missing := int64(len(r.block)) - int64(octal)
		if r.octal || missing == 0 || (missing == 1 && len(row) == 0) {
			at = octal
		}
	}
	if err != nil || at > maxBytes || uint64(r.before)+at > maxBytes {
		return &Error{r.line, fmt.Sprintf("the offset %s is too large", offset)}
	}
	if at == 0 && len(r.block) > 0 {
		r.end()
	}
	for r.repeat && len(r.row) > 0 && uint64(len(r.block)+len(r.row)) <= at {
		r.block = append(r.block, r.row...)
	}
	r.repeat = false
	if len(row) == 0 && short && at+1 == uint64(len(r.block)) {
		r.block = r.block[:at] // the last number had only one byte
	}
	if at != uint64(len(r.block)) {
		return &Error{r.line, fmt.Sprintf("the offset %s does not follow the %d bytes before it", offset, len(r.block))}
	}
	if words && short { // numbers of 16 bits, whose bytes are swapped
		for i := 0; i+1 < len(row); i += 2 {
			row[i], row[i+1] = row[i+1], row[i]
		}
	}
	if len(row) > 0 {
		r.row = row
	}
	r.block = append(r.block, row...)
	return nil
}

// dumpRow parses the hex bytes that follow a line's offset, up to the ASCII column. The parameter colon is true if the
// offset ended in a colon. The second result reports whether the bytes are all written in groups of two, as in "102a
// 0004".
func dumpRow(rest string, colon bool) (row []byte, words bool) {
	words = true
	for len(row) < 64 {
		g := strings.TrimSpace(group.FindString(rest))
		if g == "" {
			break
		}
		b, _ := hex.DecodeString(g) // the expression has checked it
		words = words && len(g) == 4
		row = append(row, b...)
		after := rest[len(g):]
		rest = strings.TrimLeft(after, " \t")
		if gap := len(after) - len(rest); gap > 2 || (gap == 2 && (colon || len(row) != 8)) {
			break
		}
	}
	return row, words && len(row) > 0
}

// plain reads a line without an offset.
func (r *reader) plain(line string) ([]byte, error) {
	if escape.MatchString(line) {
		return r.escaped(line)
	}
	line = comment.ReplaceAllString(line, "")
	if _, list, ok := strings.Cut(line, "{"); ok { // of C, Go or Java
		line = list
	}
	line = strings.TrimPrefix(strings.TrimSpace(line), "<Buffer ")
	words := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(" \t,;:[](){}<>\"'`-_", c) })
	if b, ok := decimal(words); ok && strings.Contains(line, ",") {
		return b, nil
	}
	var b []byte
	for _, w := range words {
		digits := strings.TrimPrefix(strings.TrimPrefix(w, "0x"), "0X")
		if len(digits) == 1 && digits != w {
			digits = "0" + digits
		}
		x, err := hex.DecodeString(digits)
		if errors.Is(err, hex.ErrLength) {
			return nil, &Error{r.line, fmt.Sprintf("%q has an odd number of digits", phrase.Shorten(w, 40))}
		} else if err != nil {
			return nil, &Error{r.line, fmt.Sprintf("%q is not hexadecimal", phrase.Shorten(w, 40))}
		}
		b = append(b, x...)
	}
	return b, nil
}

// decimal parses words as decimal byte values. ok is false if a word is not such a value, or if every word has exactly
// two digits, which suggests hexadecimal.
func decimal(words []string) (b []byte, ok bool) {
	for _, w := range words {
		n, err := strconv.ParseUint(w, 10, 8)
		if err != nil || len(w) > 3 {
			return nil, false
		}
		b = append(b, byte(n))
	}
	return b, slices.ContainsFunc(words, func(w string) bool { return len(w) != 2 })
}

// escaped parses a string with backslash escapes such as \x10. Unescaped characters are taken literally.
func (r *reader) escaped(line string) ([]byte, error) {
	line = strings.TrimSpace(line)
	if at := strings.IndexAny(line, "\"'"); at >= 0 {
		end := strings.LastIndexByte(line, line[at])
		if end == at {
			return nil, &Error{r.line, "unterminated quotation mark"}
		}
		line = line[at+1 : end]
	} else {
		line = strings.TrimSuffix(line, `\`) // the string goes on
	}
	return escape.ReplaceAllFunc([]byte(line), func(b []byte) []byte { return []byte{unescape(string(b[1:]))} }), nil
}

// unescape returns the byte for what follows a backslash.
func unescape(s string) byte {
	if s[0] == 'x' && len(s) > 1 {
		n, _ := strconv.ParseUint(s[1:], 16, 8)
		return byte(n)
	}
	if n, err := strconv.ParseUint(s, 8, 16); err == nil {
		return byte(n)
	}
	if i := strings.IndexByte("abtnvfre", s[0]); i >= 0 {
		return "\a\b\t\n\v\f\r\x1b"[i]
	}
	return s[0]
}
