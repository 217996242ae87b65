package yamlfile

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/fault"
)

// Fill fills the struct that to points to from a YAML mapping, by its yaml tags. It returns all faults with their
// lines.
func Fill(name string, n *yaml.Node, to any) (faults fault.Faults) {
	wrong := func(n *yaml.Node, hint, what string, args ...any) {
		faults = append(faults, fault.Fault{Where: name, Line: n.Line, What: fmt.Sprintf(what, args...), Hint: hint})
	}
	if n.Kind != yaml.MappingNode {
		wrong(n, "write lines such as `target: mqtt://localhost:1883`", "expected keys with values")
		return faults
	}
	known := map[string]reflect.Value{}
	fields(reflect.ValueOf(to).Elem(), known)
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, val := n.Content[i], n.Content[i+1]
		field, ok := known[key.Value]
		switch first, twice := seen[key.Value]; {
		case key.Kind != yaml.ScalarNode:
			wrong(key, "write lines such as `key: value`", "a key must be text, got %s", Describe(key))
			continue
		case twice:
			wrong(key, fmt.Sprintf("the first is in line %d", first), "%s appears twice", fault.Quote(key.Value))
		case !ok:
			wrong(key, nearest(key.Value, known), "unknown key %s", fault.Quote(key.Value))
		default:
			if field.Kind() == reflect.Slice && val.Kind == yaml.ScalarNode && val.ShortTag() != "!!null" { // a list of one
				val = &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: []*yaml.Node{val}, Line: val.Line, Column: val.Column}
			}
			err := val.Decode(field.Addr().Interface())
			if err != nil && unquoted(val).Decode(field.Addr().Interface()) == nil {
				err = nil // a number in quotes, for example
			}
			if _, moment := field.Interface().(time.Time); err != nil && moment {
				wrong(val, "for example 2026-12-24T20:00:00Z, or with an offset from UTC 2026-12-24T21:00:00+01:00",
					"%s: %.100q is not a time with a time zone", key.Value, val.Value)
			} else if err != nil {
				wrong(val, "", "%s: %s", key.Value, reworded(err))
			}
		}
		seen[key.Value] = key.Line
	}
	return faults
}

// unquoted returns a copy of a value without its quotes, so that "1" is a number, and "" is no value. It writes
// booleans in lower case.
func unquoted(n *yaml.Node) *yaml.Node {
	c := *n
	if c.Kind == yaml.ScalarNode && c.ShortTag() == "!!str" {
		c.Tag, c.Style = "", 0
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

// fields adds the fields of a struct to known, by their names in YAML.
func fields(v reflect.Value, known map[string]reflect.Value) {
	for i := range v.NumField() {
		name, option, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ",")
		switch {
		case option == "inline":
			fields(v.Field(i), known)
		case name != "" && name != "-":
			known[name] = v.Field(i)
		}
	}
}

func nearest(word string, known map[string]reflect.Value) string {
	var names []string
	for n := range known {
		names = append(names, n)
	}
	slices.Sort(names)
	if hint := fault.Suggest(word, names, ""); hint != "" {
		return hint
	}
	longer := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !strings.HasPrefix(n, word) })
	if len(word) > 2 && len(longer) > 0 {
		return "did you mean " + strings.Join(longer, " or ") + "?"
	}
	return "there are " + strings.Join(names, ", ")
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

// Place sets the file and line of the faults in err, whose Where is a key of the mapping. It returns other errors and
// nil unchanged.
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
		faults[i].Where, faults[i].Line, faults[i].What = name, line, m[1]+": "+f.What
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
