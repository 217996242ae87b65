// Package reading decodes payloads, and finds the values in them. Sinks, charts and probes use it, so that they agree
// on what a device has reported. It is as tolerant as devices require, and limits the memory that a payload can take.
package reading

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits that bound the memory needed to decode a payload. Limiting the payload's size would not be enough. A decoded
// value can take a hundred times the size of its text, and an object key is repeated in the name of every value nested
// under it.
const (
	MaxValues = 100_000 // including arrays and objects
	MaxDepth  = 128
	MaxName   = 256 // bytes
)

// ReplayProperty names the user property that marks a replayed message, whose values are not current.
const ReplayProperty = "myelin-replay"

var (
	errSyntax  = errors.New("the payload has another format")
	errTooWide = fmt.Errorf("the payload has over %d values, which is too many to decode", MaxValues)
	errTooDeep = fmt.Errorf("the payload has over %d levels, which is too deep to decode", MaxDepth)
)

// Field is a value of a payload that is neither an array nor an object.
type Field struct {
	// Path joins the keys and indices that lead to the value with dots, and Name joins them with _. Both are empty if
	// the value is the whole payload.
	Path, Name string
	Depth      int // number of keys and indices in Path
	Number     float64
	Skipped    Reason // why the value is not a number; "" if it is
}

// maxText is the length of the longest string that Fields copies from a payload. A longer string is replaced by
// longText. Nothing is lost, because such a string is too long for a number or a valid name, even after its escapes are
// decoded.
const maxText = 8 * MaxName

var longText = strings.Repeat("x", MaxName+1)

func briefText(text []byte) string {
	switch {
	case len(text) <= maxText:
		return string(text)
	case utf8.Valid(text):
		return longText
	}
	return longText + "\xff"
}

// Fields returns the fields of a payload in JSON, CBOR or plain text, ordered by keys and indices. It fails for a
// payload beyond the limits.
func Fields(payload []byte) (iter.Seq[Field], error) {
	value, err := decodeAny(payload)
	if err != nil {
		return nil, err
	}
	return func(yield func(Field) bool) { walk(Field{}, value, func(f Field, _ any) bool { return yield(f) }) }, nil
}

// Values returns the fields of a JSON, CBOR or plain-text payload, each with its decoded value. It fails if the payload
// exceeds the limits.
func Values(payload []byte) (iter.Seq2[Field, any], error) {
	value, err := decodeAny(payload)
	return func(yield func(Field, any) bool) { walk(Field{}, value, yield) }, err
}

func decodeAny(payload []byte) (any, error) {
	value, err := decodeCBOR(payload)
	if errors.Is(err, errSyntax) {
		value, err = decodeJSON(payload, true)
	}
	if errors.Is(err, errSyntax) {
		value = briefText(payload)
		err = nil
	}
	return value, err
}

// IsOpaque reports whether a payload is binary data or a long text, and neither JSON nor CBOR. It does not decode it.
func IsOpaque(payload []byte) bool {
	text := bytes.TrimSpace(trim(payload))
	if len(text) == 0 || text[0] == '{' || text[0] == '[' || text[0] == '"' || mayBeCBOR(payload) {
		return false
	}
	return len(text) > MaxName || !utf8.Valid(text) || bytes.IndexByte(bytes.TrimRight(text, "\x00"), 0) >= 0
}

// LacksNumbers reports whether payload contains no numeric field. It returns false if the payload exceeds the limits.
// JSON with an ordinary number in it is recognized without being decoded.
func LacksNumbers(payload []byte) bool {
	r := jsonReader{rest: trim(payload), dry: true}
	_, err := r.document()
	if err == nil && r.numeric {
		return false
	}
	all, err := Fields(payload)
	if err != nil {
		return false
	}
	for f := range all {
		if f.Skipped == "" || f.Skipped == LongName {
			return false
		}
	}
	return true
}

// walk yields every field nested in value, whose own path is given by f. It stops and returns false if yield returns
// false.
func walk(f Field, value any, yield func(Field, any) bool) bool {
	if len(f.Name) > MaxName {
		f.Skipped = LongName
		return yield(f, nil)
	}
	switch value := value.(type) {
	case map[string]any:
		keys := make([]string, 0, 16) // on the stack
		for key := range value {
			keys = append(keys, key)
		}
		slices.Sort(keys)
		for _, key := range keys {
			if !walk(f.below(key), value[key], yield) {
				return false
			}
		}
	case []any:
		for i, element := range value {
			if !walk(f.below(strconv.Itoa(i)), element, yield) {
				return false
			}
		}
	default:
		f.Number, f.Skipped = Number(value)
		return yield(f, value)
	}
	return true
}

func (f Field) below(key string) Field {
	if f.Name == "" {
		return Field{Path: key, Name: key, Depth: f.Depth + 1}
	}
	return Field{Path: f.Path + "." + key, Name: f.Name + "_" + key, Depth: f.Depth + 1}
}

// TimeProperty is the user property with which a bridge passes on when the first broker has accepted a message that has
// waited, in Unix milliseconds.
const TimeProperty = "myelin-time"
