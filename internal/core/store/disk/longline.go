package disk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// shortFields is an upper bound on the bytes of a line, not counting the fields in longFields.
	shortFields = 4 << 20
	// maxLine limits the length of a line. A byte of a message takes up to two bytes as text, in base64 or in a list of
	// user properties. An escape such as \u0000 takes six, and counts as two.
	maxLine = 2*packet.MaxRemaining + shortFields
)

// longFields lists the JSON fields of a dump that can be large. Only they can make a line exceed shortFields bytes.
var longFields = []string{
	"payload", "payload_base64", "user_properties", "will", "connection", "subscriptions", "outbound", "value", "value_base64",
}

var errLongLine = errors.New("it is too long for a line of a dump")

// longLine checks a long line of a dump while it is being read, so that a file that is not a dump is rejected before it
// fills the memory.
type longLine struct {
	escapes int  // such as \u0000
	begun   bool // the beginning was checked
}

// check returns an error if the parts of a line read so far, size bytes in all, cannot belong to a dump. It is the
// callback for readable.CheckedLines.
func (l *longLine) check(parts [][]byte, size int) error {
	if len(parts) == 1 {
		*l = longLine{}
	}
	part := parts[len(parts)-1]
	l.escapes = min(l.escapes+bytes.Count(part, []byte(`\u`)), packet.MaxRemaining)
	switch {
	case size < shortFields:
	case size-4*l.escapes > maxLine:
		return fmt.Errorf("%w: the limit is %d MiB", errLongLine, (maxLine+2)>>20)
	case bytes.IndexByte(part, 0) >= 0, !l.begun && !beginsLongLine(bytes.Join(parts, nil)):
		return fmt.Errorf("%w, unless it is a JSON object with a message or a session: the limit is %d MiB", errLongLine, shortFields>>20)
	default:
		l.begun = true
	}
	return nil
}

// beginsLongLine reports whether text is the beginning of a JSON object that has one of longFields.
func beginsLongLine(text []byte) (long bool) {
	d := json.NewDecoder(bytes.NewReader(text))
	first, err := d.Token()
	if first != json.Delim('{') {
		return false
	}
	for err == nil && d.More() {
		var key json.Token
		if key, err = d.Token(); err == nil {
			name, _ := key.(string)
			long = long || slices.Contains(longFields, name)
			err = d.Decode(new(json.RawMessage))
		}
	}
	if err == nil { // at most the closing brace is left
		return long && len(bytes.TrimSpace(text[d.InputOffset():])) <= 1
	}
	return long && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
}
