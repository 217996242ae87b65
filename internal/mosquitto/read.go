package mosquitto

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// maxFile limits the size of a file.
const maxFile = 4 << 20

// maxOptions limits the options in one file.
const maxOptions = 20_000

// line is a line of a Mosquitto configuration that sets an option.
type line struct {
	file   string
	number int // line number in the file
	order  int // position among the options of all files
	key    string
	rest   string // the text after the key
}

func (l line) where() string { return fmt.Sprintf("%s:%d", filepath.Base(l.file), l.number) }

// word returns the first word of the value. Mosquitto reads only that for booleans, numbers and names. The rest may be
// a comment.
func (l line) word() string {
	w, _, _ := strings.Cut(strings.TrimLeft(l.rest, " "), " ")
	return w
}

// text returns the whole value, which Mosquitto reads for paths.
func (l line) text() string { return strings.Trim(l.rest, " \t") }

// yes reports whether the line's value is "true" or "1".
func (l line) yes() bool { return l.word() == "true" || l.word() == "1" }

// String returns the line for notes, without possible secrets and comments.
func (l line) String() string {
	o, known := optionOf(l.key)
	switch {
	case !known:
		return plainKey(l.key)
	case o.secret:
		return l.key + " ..."
	case l.key == "listener":
		if w := strings.Fields(l.rest); len(w) > 1 && !strings.HasPrefix(w[1], "#") {
			return l.key + " " + w[0] + " " + w[1]
		}
		return l.key + " " + l.word()
	case o.kind == text:
		return strings.TrimSpace(l.key + " " + l.text())
	}
	return strings.TrimSpace(l.key + " " + l.word())
}

// plainKey truncates an unknown key at the first character that cannot be part of an option name. This keeps a mistyped
// line such as "password=secret" from revealing its value.
func plainKey(key string) string {
	end := strings.IndexFunc(key, func(r rune) bool {
		alphanumeric := ('0' <= r && r <= '9') || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		return !alphanumeric && r != '_' && r != '.' && r != '-'
	})
	if end >= 0 {
		return key[:end] + "..."
	}
	return key
}

// parse returns the option lines of a configuration file. As in Mosquitto, a comment must have # in the first column,
// and only spaces separate words.
func parse(name string, text []byte) ([]line, error) {
	switch base := filepath.Base(name); {
	case bytes.HasPrefix(text, []byte("\xff\xfe")), bytes.HasPrefix(text, []byte("\xfe\xff")), bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New(base + ": the file is saved as UTF-16, which Mosquitto cannot read: save it as UTF-8")
	case bytes.HasPrefix(text, []byte("\xef\xbb\xbf")):
		return nil, errors.New(base + ": the file starts with a byte-order mark, which Mosquitto cannot read: save it as UTF-8 without one")
	case readable.HasCRLineEnds(text):
		return nil, errors.New(base + ": the lines end with CR alone, which Mosquitto cannot read: save the file with LF or CRLF")
	}
	var all []line
	for i, s := range strings.Split(string(text), "\n") {
		s = strings.TrimRight(s, "\r")
		if strings.HasPrefix(s, "#") || strings.Trim(s, " ") == "" {
			continue
		}
		if len(all) == maxOptions {
			return nil, fmt.Errorf("%s: the file has more than %d options: is it the right one?", filepath.Base(name), maxOptions)
		}
		key, rest, _ := strings.Cut(strings.TrimLeft(s, " "), " ")
		all = append(all, line{file: name, number: i + 1, key: key, rest: rest})
	}
	return all, nil
}

func readFile(name string) ([]line, error) {
	text, err := readable.File(name, maxFile)
	if err != nil {
		return nil, err
	}
	return parse(name, text)
}

// included lists the configuration files of a folder in the order in which Mosquitto reads them.
func included(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".conf"); ok && name != "" {
			all = append(all, filepath.Join(dir, e.Name()))
		}
	}
	slices.SortFunc(all, alphabetical)
	return all, nil
}

// alphabetical compares names letter by letter, in the order A, a, B, b.
func alphabetical(a, b string) int {
	lower := func(c byte) int {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		return int(c)
	}
	return slices.CompareFunc([]byte(a), []byte(b), func(x, y byte) int { return cmp.Or(lower(x)-lower(y), cmp.Compare(x, y)) })
}
