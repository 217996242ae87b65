package dynsec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Limits on a dynamic security file. For scale, each client takes about eight JSON values.
const (
	MaxFile   = 64 << 20
	maxValues = 2_000_000
	maxDepth  = 16
	maxKeys   = 100
)

// node is a JSON value with its line.
type node struct {
	line  int
	key   string  // in an object
	value any     // a string, bool, float64 or nil, or the json.Delim that begins an object or a list
	items []*node // of an object or a list
}

// Is reports whether text looks like a dynamic security file, which is a JSON object. A mosquitto.conf never starts
// that way.
func Is(text []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) }

// find returns the value of a key in an object, or nil. Mosquitto ignores the case of keys.
func (n *node) find(key string) *node {
	for _, x := range n.items {
		if equalASCII(x.key, key) {
			return x
		}
	}
	return nil
}

// equalASCII reports whether a and b are equal, ignoring case. The length check stops non-ASCII letters, such as the
// Kelvin sign, from matching k or s.
func equalASCII(a, b string) bool { return len(a) == len(b) && strings.EqualFold(a, b) }

// parse parses a JSON document, and also returns the line at which it stopped. Duplicate keys are an error, because
// programs disagree on which value wins.
func parse(text []byte) (root *node, line int, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	open := []*node{{}} // the objects and lists that have begun
	var key *string
	line = 1
	for values, end := 0, int64(0); len(open) > 1 || root == nil; values++ {
		t, err := d.Token()
		rest := text[d.InputOffset():]
		line += bytes.Count(text[end:d.InputOffset()], []byte("\n"))
		end = d.InputOffset()
		last := open[len(open)-1]
		switch name, isText := t.(string); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil, line, errors.New("unexpected end of file")
		case err != nil: // its text may show a part of a hash
			return nil, line + leadingLines(rest), errors.New("this is not valid JSON: look for a missing or extra comma, quote or bracket")
		case values > 2*maxValues, len(open) > maxDepth, last.value == json.Delim('{') && len(last.items) > maxKeys:
			return nil, line, fmt.Errorf("a file has at most %d values, %d levels and %d keys in an object", maxValues, maxDepth, maxKeys)
		case t == json.Delim('}'), t == json.Delim(']'):
			open = open[:len(open)-1]
		case isText && key == nil && last.value == json.Delim('{'):
			key = &name
			if last.find(name) != nil {
				return nil, line, fmt.Errorf("the key %s appears twice", fault.Quote(name))
			}
		default:
			n := &node{line: line, value: t}
			if key != nil {
				n.key = *key
				key = nil
			} else {
				values++ // it counts like one with a key
			}
			if _, begins := t.(json.Delim); begins {
				open = append(open, n)
			}
			last.items = append(last.items, n)
			root = open[0].items[0]
		}
	}
	if rest := text[d.InputOffset():]; len(bytes.TrimSpace(rest)) > 0 {
		return nil, line + leadingLines(rest), errors.New("unexpected text after the object")
	}
	return root, line, nil
}

// leadingLines counts the line breaks in the leading white space of text.
func leadingLines(text []byte) int {
	return bytes.Count(text[:len(text)-len(bytes.TrimLeft(text, " \t\r\n"))], []byte("\n"))
}

// field returns the value of key in a JSON object. ok is false if the key is missing, null or of the wrong type. A
// wrong type is also recorded as a fault.
func field[T string | bool | float64](c *conversion, in *node, key string) (value T, ok bool) {
	n := in.find(key)
	if n == nil || n.value == nil {
		return value, false
	}
	if value, ok = n.value.(T); !ok {
		want := map[any]string{"": "a quoted string", false: "true or false, without quotes", 0.0: "a number, without quotes"}
		c.fault(n, "%s must be %s", key, want[value])
	}
	return value, ok
}

// objects returns the objects in the JSON array stored under key.
func (c *conversion) objects(in *node, key string) (all []*node) {
	list := in.find(key)
	if list == nil {
		return nil
	}
	if list.value != json.Delim('[') {
		c.fault(list, "%s must be a list", key)
		return nil
	}
	for _, n := range list.items {
		if n.value == json.Delim('{') {
			all = append(all, n)
		} else {
			c.fault(n, "%s must be a list of objects", key)
		}
	}
	return all
}
