// Package reading decodes payloads, and finds the numbers in them. Sinks and charts use it, so that they agree on what
// a device has reported. It is as tolerant as devices require, and limits the memory that a payload can take.
package reading

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
)

// Limits of a payload. A decoded value takes up to a hundred times the bytes of its text, and a name is repeated for
// each value below it.
const (
	MaxValues = 100_000 // including arrays and objects
	MaxDepth  = 128
	MaxName   = 256 // bytes
)

var (
	errTooWide = fmt.Errorf("the payload has over %d values, which is too many to decode", MaxValues)
	errTooDeep = fmt.Errorf("the payload has over %d levels, which is too deep to decode", MaxDepth)
)

// Field is a value of a payload that is neither an array nor an object.
type Field struct {
	// Path joins the keys and indices that lead to the value with dots, and Name joins them with _. Both are empty if
	// the value is the whole payload.
	Path, Name string
	Depth      int // how many keys and indices these are
	Number     float64
	Skipped    Reason // why the value is no number; "" if it is one
}

// Fields returns the fields of a payload in JSON, CBOR or plain text, ordered by keys and indices. It fails for JSON
// beyond the limits.
func Fields(payload []byte) (iter.Seq[Field], error) {
	value, ok := decodeCBOR(payload)
	if !ok {
		var err error
		value, err = Decode(payload)
		if err != nil {
			return nil, err
		}
	}
	return func(yield func(Field) bool) { walk(Field{}, value, yield) }, nil
}

// walk yields the fields in a value, which is at the place of f. It returns false when yield does.
func walk(f Field, value any, yield func(Field) bool) bool {
	if len(f.Name) > MaxName {
		f.Skipped = LongName
		return yield(f)
	}
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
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
		f.Number, f.Skipped = number(value)
		return yield(f)
	}
	return true
}

func (f Field) below(key string) Field {
	if f.Name == "" {
		return Field{Path: key, Name: key, Depth: f.Depth + 1}
	}
	return Field{Path: f.Path + "." + key, Name: f.Name + "_" + key, Depth: f.Depth + 1}
}
