package config

import (
	"cmp"
	_ "embed"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Key is one setting: its names, its bounds and its place in a Config. It comes from the tags of a field of Config.
type Key struct {
	Name         string   // in the file, as section.key: "limits.max_packet_size"
	Env          string   // in the environment: "MYELIN_LIMITS_MAX_PACKET_SIZE"
	Flag         string   // on the command line, without dashes: "limits-max-packet-size"
	Doc          string   // one or two sentences, what it does and what zero means
	Values       []string // the allowed words; nil: any value of its kind
	Kind         Kind
	NeedsRestart bool // a reload cannot apply a change

	min, max    int64                                    // bounds, in units, bytes or nanoseconds
	whole       int64                                    // the value is a multiple of this
	index       []int                                    // of its field in Config
	defaultText string                                   // the default, as it is written
	path        bool                                     // holds paths, which are relative to the configuration file
	check       func(name, v string) (what, hint string) // additional validation; returns "" if the value is valid
}

// Kind says how a setting's value is written.
type Kind uint8

// The kinds of values.
const (
	Text   Kind = iota // any text
	Word               // one of Key.Values
	Switch             // true or false
	Count              // a whole number
	Bytes              // 512, 64KiB, 1MB
	Span               // 10s, 1m30s, 2h
	URLs               // the listeners
	Texts              // one text or more
	Words              // some of Key.Values
)

// String returns the name of the kind in the documentation.
func (k Kind) String() string {
	return [...]string{
		"text", "word", "true or false", "number", "size", "duration",
		"list of URLs", "text or list of texts", "list of words",
	}[k]
}

// Keys returns all settings, in the order of the file and of the documentation.
func Keys() []Key {
	s := settings{texts: documentation()}
	s.of(reflect.TypeFor[Config](), place{})
	return s.keys
}

// settings are read from the tags of Config's fields:
//
//	key:"max_inflight"              its name in the section
//	key:"...,restart"               a reload cannot apply a change
//	key:"...,file"                  it names files
//	key:"...,seconds"               it is a whole number of seconds
//	default:"1024"                  its default
//	range:"1..65535"                its bounds
//	words:"auto reactor goroutine"  the words that are allowed
//	check:"prefix"                  the function in checks that checks it further
//	name:"listen"                   the name of its flag and variable, if it differs from the key
type settings struct {
	keys  []Key
	texts map[string]string
}

// place is the position of a struct in Config.
type place struct {
	index   []int  // of its field
	section string // with a trailing dot
	prefix  string // of the keys in the section
	whose   string // replaces $whose in the documentation
	lower   string // the section whose values these lower
}

// of adds the settings of a struct.
func (s *settings) of(t reflect.Type, in place) {
	for i := range t.NumField() {
		f := t.Field(i)
		at := in
		at.index = append(slices.Clone(in.index), i)
		if tag, ok := f.Tag.Lookup("key"); ok {
			s.keys = append(s.keys, at.key(f, tag, s.texts[t.Name()+"."+f.Name]))
			continue
		}
		if f.Type.Kind() != reflect.Struct {
			continue
		}
		if section := f.Tag.Get("section"); section != "" {
			at.section = section + "."
		}
		at.prefix, at.whose, at.lower = f.Tag.Get("prefix"), f.Tag.Get("whose"), f.Tag.Get("lower")
		s.of(f.Type, at)
	}
}

// key reads the tags of one field.
func (at place) key(f reflect.StructField, tag, text string) Key {
	name, options, _ := strings.Cut(tag, ",")
	k := Key{
		Name:  at.section + at.prefix + name,
		Doc:   strings.ReplaceAll(text, "$whose", at.whose),
		Kind:  kindOf(f),
		index: at.index,
		whole: 1,
	}
	for _, o := range strings.Split(options, ",") {
		switch o {
		case "restart":
			k.NeedsRestart = true
		case "file":
			k.path = true
		case "seconds":
			k.whole = int64(time.Second)
		}
	}
	under := cmp.Or(f.Tag.Get("name"), strings.ReplaceAll(k.Name, ".", "_"))
	k.Env, k.Flag = envPrefix+strings.ToUpper(under), strings.ReplaceAll(under, "_", "-")
	if words := f.Tag.Get("words"); words != "" {
		k.Values = strings.Fields(words)
	}
	if least, most, ok := strings.Cut(f.Tag.Get("range"), ".."); ok {
		k.min, _ = k.parse(least) // TestTags checks the ranges
		k.max, _ = k.parse(most)
	}
	k.defaultText = f.Tag.Get("default")
	if check := f.Tag.Get("check"); check != "" {
		k.check = checks()[check]
	}
	if at.lower != "" {
		k.min, k.defaultText = 0, ""
		k.Doc = "As `" + name + "` of section `" + at.lower + "`; the lower value applies. 0: no additional limit."
	}
	return k
}

func kindOf(f reflect.StructField) Kind {
	_, words := f.Tag.Lookup("words")
	switch reflect.Zero(f.Type).Interface().(type) {
	case bool:
		return Switch
	case int:
		return Count
	case Size:
		return Bytes
	case time.Duration:
		return Span
	case []Listener:
		return URLs
	case []string:
		if words {
			return Words
		}
		return Texts
	}
	if words {
		return Word
	}
	return Text
}

// parse parses a number, size or duration, according to the kind of the key.
func (k Key) parse(v string) (n int64, ok bool) {
	switch k.Kind {
	case Bytes:
		return ParseSize(v)
	case Span:
		d, err := time.ParseDuration(v)
		return int64(d), err == nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	return n, err == nil
}

// Value returns the field of c that holds the setting.
func (k Key) Value(c *Config) reflect.Value { return reflect.ValueOf(c).Elem().FieldByIndex(k.index) }

// field returns a pointer to the setting in c.
func (k Key) field(c *Config) any { return k.Value(c).Addr().Interface() }

// section splits the name into that of its section, "" for none, and the rest.
func (k Key) section() (section, name string) {
	s, n, ok := strings.Cut(k.Name, ".")
	if !ok {
		return "", k.Name
	}
	return s, n
}

// documentation.txt holds the comment of each setting's field. `make reference` writes it.
//
//go:embed documentation.txt
var documentationText string

func documentation() map[string]string {
	texts := map[string]string{}
	for line := range strings.Lines(documentationText) {
		field, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		texts[field] = text
	}
	return texts
}
