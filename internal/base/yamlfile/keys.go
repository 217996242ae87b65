package yamlfile

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Walk invokes the callback for every setting in the mapping m and its sections, and returns faults for unknown keys.
// section is the name of m, or "" at the top level.
func Walk(name string, m *yaml.Node, keys []setting.Key, section string, each func(k setting.Key, key, val *yaml.Node)) fault.Faults {
	what := ""
	prefix := ""
	if section != "" {
		if IsNull(m) {
			return nil // all its keys are commented out
		}
		what = "section " + section
		prefix = section + "."
	}
	var inner fault.Faults
	faults := Pairs(name, m, what, func(key, val *yaml.Node) {
		k, known := setting.Find(keys, prefix+key.Value)
		switch {
		case known && !strings.Contains(key.Value, "."):
			each(k, key, val)
		case section == "" && isSection(keys, key.Value):
			inner = append(inner, Walk(name, val, keys, key.Value, each)...)
		case inner.Enough():
		case gluedValue.MatchString(key.Value):
			inner = append(inner, at(name, key, "unknown key "+quoteWithoutValue(key.Value), gluedHint)...)
		case section == "":
			inner = append(inner, at(name, key, "unknown key "+fault.Quote(key.Value), unknownKeyHint(key.Value, keys, ""))...)
		default:
			message := "unknown key " + fault.Quote(key.Value) + " in " + what
			inner = append(inner, at(name, key, message, unknownKeyHint(key.Value, keys, section))...)
		}
	})
	return append(faults, inner...)
}

func isSection(keys []setting.Key, name string) bool {
	prefix := name + "."
	return slices.ContainsFunc(keys, func(k setting.Key) bool { return strings.HasPrefix(k.Name, prefix) })
}

// unknownKeyHint returns a hint for an unknown key. It suggests nesting in place of a dotted name, the section where
// the key belongs, or a similar name.
func unknownKeyHint(word string, keys []setting.Key, section string) string {
	var here, all, longer []string
	places := map[string][]string{}
	for _, k := range keys {
		s, n := k.Section()
		if s != "" && k.Name == word {
			return fmt.Sprintf("write %s: and below it, indented, %s:", s, n)
		}
		all = append(all, n)
		places[n] = append(places[n], s)
		if s == section {
			here = append(here, n)
		} else if section == "" {
			here = append(here, s)
		}
		if s == section && len(word) > 2 && strings.HasPrefix(n, word) {
			longer = append(longer, n)
		}
	}
	slices.Sort(here)
	slices.Sort(longer)
	place := func(n string) string {
		if slices.Contains(places[n], "") {
			return "at the top level, outside any section"
		}
		return "in section " + strings.Join(places[n], " or ")
	}
	near := fault.Nearest(strings.ToLower(word), here)
	far := fault.Nearest(word, all)
	switch {
	case places[word] != nil && near == word+"s":
		return fmt.Sprintf("did you mean %s? The key %s belongs %s", near, word, place(word))
	case places[word] != nil:
		return "it belongs " + place(word)
	case near != "":
		return "did you mean " + near + "?"
	case far != "":
		return fmt.Sprintf("did you mean %s? It belongs %s", far, place(far))
	case longer != nil:
		return "did you mean " + strings.Join(longer, " or ") + "?"
	}
	return "there are " + strings.Join(slices.Compact(here), ", ")
}

// Set stores the YAML value n in setting k of a struct, passed by pointer. A list replaces any previous list.
func Set(name string, k setting.Key, n *yaml.Node, to any) (faults fault.Faults) {
	texts, faults := Texts(name, k, n)
	if k.Kind == setting.Texts {
		k.Value(to).SetZero()
	}
	for _, v := range texts {
		if k.Has("file") && v != "" && !filepath.IsAbs(v) {
			v = filepath.Join(filepath.Dir(name), v)
		}
		if what, hint := k.Set(to, v); what != "" {
			faults = append(faults, at(name, n, what, hint)...)
		}
	}
	return faults
}

// Texts converts a YAML value to the strings to pass to k.Set. It returns faults instead if the value has the wrong
// structure.
func Texts(name string, k setting.Key, n *yaml.Node) (texts []string, faults fault.Faults) {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode && (k.Kind == setting.Texts || k.Kind == setting.Words) {
		items = n.Content
	}
	for _, item := range items {
		switch {
		case IsNull(item) && k.Tag.Get("check") == "filter":
			return nil, at(name, item, k.Name+" has no value", `# begins a comment in YAML, so put a filter in quotes: "#"`)
		case IsNull(item):
			return nil, at(name, item, k.Name+" has no value", "write one, such as "+k.Example()+", or remove the line")
		case item.Kind != yaml.ScalarNode, hasOwnTag(item) && (item.Value == "" || !k.Has("digits")),
			k.Kind == setting.Words && item != n && item.Value == "":
			what, hint := k.Expected(Describe(item))
			return nil, at(name, item, k.Name+": "+what, hint)
		case (k.Kind == setting.Text || k.Kind == setting.Texts) && !k.Has("digits") && item.ShortTag() != "!!str": // such as `file: false`
			return nil, at(name, item, k.Name+": expected text, got "+Describe(item), "put it in quotes")
		}
		texts = append(texts, item.Value)
	}
	if k.Kind == setting.Words {
		return []string{strings.Join(texts, ",")}, nil
	}
	return texts, nil
}
