package yamlfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Fill decodes the mapping n into a tagged struct, passed by pointer, and returns all faults with their lines. name is
// the file name. Fill accepts every YAML spelling of a value, such as an alias or `yes`, and keys without a value; Set
// is stricter.
func Fill(name string, n *yaml.Node, to any) fault.Faults { return new(Filler).Fill(name, n, to) }

// Filler decodes many mappings efficiently by caching the tags of each struct type. The zero value is ready to use.
type Filler struct {
	keys map[reflect.Type][]setting.Key
}

// Fill decodes the mapping n into a tagged struct, passed by pointer, and returns all faults with their lines.
func (f *Filler) Fill(name string, n *yaml.Node, to any) (faults fault.Faults) {
	keys := f.keysOf(reflect.TypeOf(to).Elem())
	structure := Walk(name, plainSections(n, keys), keys, "", func(k setting.Key, _, val *yaml.Node) {
		field := k.Value(to)
		if field.Kind() == reflect.Slice && val.Kind == yaml.ScalarNode && !IsNull(val) { // a list of one
			val = &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{val}, Line: val.Line}
		}
		if _, custom := field.Addr().Interface().(yaml.Unmarshaler); custom || k.Kind == setting.Other {
			faults = append(faults, decode(name, k, val, field.Addr().Interface())...)
		} else if val = plain(k, val); !IsNull(val) {
			faults = append(faults, Set(name, k, val, to)...)
			if field.Kind() == reflect.Slice && field.IsNil() { // an empty list differs from a missing one
				field.Set(reflect.MakeSlice(field.Type(), 0, 0))
			}
		} else if field.Kind() == reflect.Slice {
			field.SetZero()
		}
	})
	faults = append(structure, faults...)
	faults.Sort()
	return faults
}

func (f *Filler) keysOf(t reflect.Type) []setting.Key {
	if f.keys == nil {
		f.keys = map[reflect.Type][]setting.Key{}
	}
	if f.keys[t] == nil {
		f.keys[t] = setting.Keys(t)
	}
	return f.keys[t]
}

// plainSections returns a copy of m in which aliased and merged sections are expanded. It leaves an invalid section for
// Walk to report.
func plainSections(m *yaml.Node, keys []setting.Key) *yaml.Node {
	c := *m
	c.Content = slices.Clone(m.Content)
	for i := 1; i < len(c.Content); i += 2 {
		val := c.Content[i]
		if !isSection(keys, c.Content[i-1].Value) || (val.Kind == yaml.MappingNode && !Has(val, "<<")) {
			continue
		}
		var values map[string]yaml.Node
		if !IsNull(unquoted(val)) && val.Decode(&values) != nil {
			continue
		}
		section := &yaml.Node{Kind: yaml.MappingNode, Line: val.Line}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			section.Content = append(section.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key, Line: val.Line}, new(values[key]))
		}
		c.Content[i] = section
	}
	return &c
}

// plain normalizes a YAML value to the strict spelling that Set accepts. It leaves an invalid value for Set to report.
func plain(k setting.Key, n *yaml.Node) *yaml.Node {
	notText := func(n *yaml.Node) bool { return n.Kind != yaml.ScalarNode || n.Tag != "!!str" }
	isText := k.Kind == setting.Text && !notText(n)
	isTextList := k.Kind == setting.Texts && n.Kind == yaml.SequenceNode && !slices.ContainsFunc(n.Content, notText)
	if isText || isTextList {
		return n // most values of a large file need no copy
	}
	text := func(v any) *yaml.Node {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: fmt.Sprint(v), Line: n.Line}
	}
	value := cmp.Or(n.Alias, n)
	if n.Alias == nil && k.Kind != setting.Text && k.Kind != setting.Texts {
		value = unquoted(value)
	}
	var (
		b    bool
		x    float64
		i    int64
		s    string
		list []string
	)
	switch {
	case IsNull(value):
	case k.Kind == setting.Switch && value.Decode(&b) == nil:
		return text(b)
	case k.Kind == setting.Count && value.Decode(&x) == nil && value.Decode(&i) == nil && x == float64(i):
		return text(i)
	case k.Kind == setting.Fraction && value.Decode(&x) == nil:
		return text(x)
	case value.Kind == yaml.ScalarNode && value.Decode(&s) == nil:
		return text(s)
	case value.Decode(&list) == nil:
		value = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line}
		for _, s := range list {
			value.Content = append(value.Content, text(s))
		}
	}
	return value
}

// decode lets the YAML library fill a field that cannot be set from text, such as a map.
func decode(name string, k setting.Key, n *yaml.Node, field any) fault.Faults {
	moment, isTime := field.(*time.Time)
	if isTime {
		if t, ok := setting.ParseLocalTime(cmp.Or(n.Alias, n).Value, time.Local); ok { // the library would assume UTC
			*moment = t
			return nil
		}
	}
	err := n.Decode(field)
	if err == nil || unquoted(n).Decode(field) == nil { // a number in quotes, for example
		return nil
	}
	if isTime {
		if t, ok := setting.ParseTime(cmp.Or(n.Alias, n).Value); ok {
			*moment = t
			return nil
		}
		return at(name, n, fmt.Sprintf("%s: %.100q is not a time with a time zone", k.Name, n.Value),
			"for example 2026-12-24T20:00:00Z, or with an offset from UTC 2026-12-24T21:00:00+01:00")
	}
	what := reworded(err)
	if what == "expected text" {
		return at(name, n, k.Name+": "+what, "in YAML, [ starts a list and { starts a mapping: put such a value in quotes, as in '[a, b]'")
	}
	return at(name, n, k.Name+": "+what, "")
}

// unquoted returns a copy of n with its quoting removed, so that "1" becomes a number and "" becomes null. It also
// converts booleans to lower case.
func unquoted(n *yaml.Node) *yaml.Node {
	c := *n
	if c.Kind == yaml.ScalarNode && c.ShortTag() == "!!str" {
		c.Tag = ""
		c.Style = 0
		if lower := strings.ToLower(c.Value); lower == "true" || lower == "false" {
			c.Value = lower
		}
	}
	c.Content = nil
	for _, x := range n.Content {
		c.Content = append(c.Content, unquoted(x))
	}
	return &c
}

var typeError = regexp.MustCompile("cannot unmarshal !!\\w+ (?:`(.*)` )?into (.+)$")

// reworded returns an error of the YAML reader in plain words.
func reworded(err error) string {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if e, ok := errors.AsType[*yaml.TypeError](err); ok && len(e.Errors) > 0 {
		text = e.Errors[0]
	}
	m := typeError.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	wanted := "another kind of value"
	switch {
	case m[2] == "time.Duration":
		wanted = "a duration such as 10s"
	case strings.HasPrefix(m[2], "[]"):
		wanted = "a list"
	case strings.HasPrefix(m[2], "map["):
		wanted = "keys with values"
	case m[2] == "bool":
		wanted = "true or false"
	case strings.HasPrefix(m[2], "int"), strings.HasPrefix(m[2], "uint"), m[2] == "packet.QoS", m[2] == "float64":
		wanted = "a number"
	case m[2] == "string":
		wanted = "text"
	}
	if m[1] != "" {
		return fmt.Sprintf("expected %s, got %s", wanted, m[1])
	}
	return "expected " + wanted
}

var element = regexp.MustCompile(`^(\w+)(?:\[(\d+)\])?$`)

// Place adds file positions to the faults in err. If a fault's Where names a key in the mapping n, it is replaced by
// the file name and that key's line. Any other error, or nil, is returned unchanged.
func Place(name string, n *yaml.Node, err error) error {
	var faults fault.Faults
	if !errors.As(err, &faults) {
		return err
	}
	for i, f := range faults {
		m := element.FindStringSubmatch(f.Where)
		if m == nil {
			continue
		}
		line := n.Line
		for k := 0; k+1 < len(n.Content); k += 2 {
			if n.Content[k].Value != m[1] {
				continue
			}
			line = n.Content[k].Line
			if j, err := strconv.Atoi(m[2]); err == nil && j < len(n.Content[k+1].Content) {
				line = n.Content[k+1].Content[j].Line
			}
		}
		faults[i].Where = name
		faults[i].Line = line
		faults[i].What = m[1] + ": " + f.What
	}
	return faults
}

// At returns the node of a key in a mapping, or the mapping itself if the key is missing.
func At(n *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i]
		}
	}
	return n
}

// Has reports whether a mapping has a key, with whatever value.
func Has(n *yaml.Node, key string) bool { return At(n, key) != n }
