// Package setting turns the tagged fields of a struct into settings, and sets them from text. YAML files, the
// environment and the flags of `myelin serve` and `myelin bench` all reach their fields through it.
//
// A field is a setting if it has the tag key:
//
//	key:"max_inflight"              its name
//	key:"...,bytes"                 the number is a size, such as 64KiB
//	key:"...,seconds"               it is a duration of whole seconds; a plain integer holds their number
//	key:"...,whole"                 the float64 takes only whole numbers
//	key:"...,file"                  it names files, relative to the folder of the YAML file
//	key:"...,digits"                YAML needs no quotes around the text, even if it looks like a number
//	default:"1024"                  its default
//	range:"1..65535"                its bounds; either end may be open
//	words:"auto reactor goroutine"  the words that are allowed; an integer holds the position of its word
//
// A struct that is embedded or has one of these tags adds its own settings, which inherit its tags:
//
//	section:"log"     they are called log.level and so on
//	prefix:"client_"  their names begin with this
//	zero:"default"    0 in a field selects its default, so a written 0 is stored as -1
package setting

import (
	"io/fs"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Key describes one setting. Methods that access the setting's value take a pointer to a struct of the type that was
// passed to Keys.
type Key struct {
	Name     string // with its section: "limits.max_packet_size"
	Kind     Kind
	Default  string   // as it is written; empty: the zero value
	Words    []string // the allowed words; nil: any value of its kind
	Min, Max int64    // in units, bytes or nanoseconds
	Doc      string   // set by Document
	// Check, if not nil, performs extra validation. It returns a message and a hint, or empty strings if v is valid.
	Check func(v string) (what, hint string)

	Field string            // "Options.MaxPacketSize"
	Index []int             // of the field, for reflect.Value.FieldByIndex
	Tag   reflect.StructTag // of the field and of the structs around it
}

// Kind says how a setting's value is written.
type Kind string

// The kinds of values, with their names in the documentation.
const (
	Text     Kind = "text"
	Word     Kind = "word"
	Switch   Kind = "true or false"
	Count    Kind = "number"
	Fraction Kind = "decimal number"
	Bytes    Kind = "size"
	Span     Kind = "duration"
	Texts    Kind = "text or list of texts"
	Words    Kind = "list of words"
	Other    Kind = "structure" // it cannot be set from text
)

// Keys returns the settings of a struct, in the order of its fields.
func Keys(t reflect.Type) []Key { return keysIn(t, Key{}) }

func keysIn(t reflect.Type, outer Key) (keys []Key) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("key"), ",")
		k := Key{Field: t.Name() + "." + f.Name, Index: slices.Concat(outer.Index, f.Index), Tag: f.Tag + " " + outer.Tag}
		switch {
		case name != "":
			k.Name = outer.Name + name
			k.Default = f.Tag.Get("default")
			if words := f.Tag.Get("words"); words != "" {
				k.Words = strings.Fields(words)
			}
			k.Kind = k.kindOf(f.Type)
			k.Min, k.Max = k.Range(f.Tag.Get("range"))
			keys = append(keys, k)
		case f.Tag.Get("section") != "":
			k.Name = f.Tag.Get("section") + "."
			keys = append(keys, keysIn(f.Type, k)...)
		case f.Anonymous && f.Type.Kind() == reflect.Struct, f.Tag.Get("prefix") != "", f.Tag.Get("zero") != "":
			k.Name = outer.Name + f.Tag.Get("prefix")
			keys = append(keys, keysIn(f.Type, k)...)
		}
	}
	return keys
}

func (k Key) kindOf(t reflect.Type) Kind {
	switch v := reflect.Zero(t); {
	case k.Words != nil && t.Kind() == reflect.Slice:
		return Words
	case k.Words != nil:
		return Word
	case k.Has("bytes"):
		return Bytes
	case k.Has("seconds"), t == reflect.TypeFor[time.Duration]():
		return Span
	case t == reflect.TypeFor[[]string](), t == reflect.TypeFor[[]netip.Prefix]():
		return Texts
	case t.Kind() == reflect.String, t == reflect.TypeFor[fs.FileMode]():
		return Text
	case t.Kind() == reflect.Bool:
		return Switch
	case v.CanInt(), v.CanUint(), k.Has("whole"):
		return Count
	case v.CanFloat():
		return Fraction
	}
	return Other
}

// Has reports whether the field's `key` tag contains the given option, such as "file".
func (k Key) Has(option string) bool { return strings.Contains(k.Tag.Get("key")+",", ","+option+",") }

// Range parses a range such as "1KiB..4GiB". An omitted bound means no limit, and is returned as math.MinInt64 or
// math.MaxInt64.
func (k Key) Range(text string) (lowest, highest int64) {
	from, to, _ := strings.Cut(text, "..")
	lowest, ok := k.parse(from)
	if !ok {
		lowest = math.MinInt64
	}
	if highest, ok = k.parse(to); !ok {
		highest = math.MaxInt64
	}
	return lowest, highest
}

// Section splits the key's full name at the dot. section is "" for a top-level key.
func (k Key) Section() (section, name string) {
	if section, name, ok := strings.Cut(k.Name, "."); ok {
		return section, name
	}
	return "", k.Name
}

// Value returns the setting's field within the struct that the argument points to.
func (k Key) Value(in any) reflect.Value { return reflect.ValueOf(in).Elem().FieldByIndex(k.Index) }

// Find returns the key with the given name, and reports whether it exists.
func Find(keys []Key, name string) (Key, bool) {
	for i := range keys {
		if keys[i].Name == name {
			return keys[i], true
		}
	}
	return Key{}, false
}

// SetDefaults sets each field that is zero to its default.
func SetDefaults(keys []Key, in any) {
	for _, k := range keys {
		if k.Default != "" && k.Value(in).IsZero() {
			k.Set(in, k.Default) // the tests of each struct check its defaults
		}
	}
}

// Document sets each key's Doc to the comment on its struct field. comments is the content of a documentation.txt file,
// which `make reference` generates.
func Document(keys []Key, comments string) []Key {
	for i, k := range keys {
		_, rest, _ := strings.Cut(comments, "\n"+k.Field+"\t")
		keys[i].Doc, _, _ = strings.Cut(rest, "\n")
	}
	return keys
}
