package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/fault"
	"github.com/myelin-mqtt/myelin/internal/readable"
	"github.com/myelin-mqtt/myelin/internal/yamlfile"
)

// maxFile is the largest size of a configuration file, in MiB.
const maxFile = 1

// readFile reads the settings of a YAML file. It walks the file's nodes and not a decoded struct, so that one fault
// does not hide the next.
func (l *loader) readFile(name string) {
	root := l.document(name)
	if root != nil {
		file{loader: l, name: name}.top(root)
	}
}

// document returns the root of a file. It is nil if the file is empty or cannot be read.
func (l *loader) document(name string) *yaml.Node {
	text, err := readable.File(name, maxFile<<20)
	if err != nil {
		hint := "check the path given with --config"
		if errors.Is(err, fs.ErrPermission) {
			hint = readable.Hint(name, err)
		}
		l.fault(origin{where: name, source: fromFile}, "cannot read the file: "+readable.Cause(err).Error(), hint)
		return nil
	}
	root, faults := yamlfile.Parse(name, text, maxFile)
	for _, f := range faults {
		l.faults = append(l.faults, placed{f, fromFile})
	}
	return root
}

// file reads the settings of one file.
type file struct {
	*loader
	name string
}

func (f file) at(n *yaml.Node) origin {
	return origin{where: f.name, source: fromFile, line: n.Line}
}

func (f file) fault(n *yaml.Node, what, hint string) { f.loader.fault(f.at(n), what, hint) }

// top reads the top level of the file: sections, and keys without one.
func (f file) top(root *yaml.Node) {
	f.pairs(root, "the file", func(key, val *yaml.Node) {
		if k, ok := f.key(key.Value); ok && !strings.Contains(key.Value, ".") {
			f.value(k, val)
			return
		}
		if !f.isSection(key.Value) {
			f.unknown(key, "")
			return
		}
		f.section(key.Value, val)
	})
}

// section reads the keys of a section.
func (f file) section(name string, val *yaml.Node) {
	if isNull(val) {
		return // all its keys are commented out
	}
	f.pairs(val, "section "+name, func(sub, val *yaml.Node) {
		if name == "quotas" && (sub.Value == "users" || sub.Value == "roles") {
			f.userQuotas(sub.Value, val)
			return
		}
		k, ok := f.key(name + "." + sub.Value)
		if !ok {
			f.unknown(sub, name)
			return
		}
		f.value(k, val)
	})
}

// Section reads a section in another file, such as the monitor's. All other settings have their defaults.
func Section(in, name string, val *yaml.Node) (Config, Faults) {
	l := newLoader()
	file{loader: l, name: in}.section(name, val)
	return l.cfg, l.sorted()
}

// pairs calls each for the keys of a mapping.
func (f file) pairs(m *yaml.Node, what string, each func(key, val *yaml.Node)) {
	for _, x := range yamlfile.Pairs(f.name, m, what, each) {
		f.faults = append(f.faults, placed{x, fromFile})
	}
}

// value reads the value of one key.
func (f file) value(k Key, n *yaml.Node) {
	if k.Kind == URLs {
		f.listeners(k, n)
		return
	}
	if k.Kind == Words {
		if n.Kind == yaml.SequenceNode {
			f.words(k, n)
			return
		}
		if what, hint := k.typed(n); what != "" {
			f.fault(n, what, hint)
			return
		}
		f.put(k, n.Value, f.at(n))
		return
	}
	if k.Kind == Texts {
		k.clear(&f.cfg) // the list may be empty
		f.set[k.Name] = fromFile
	}
	for _, v := range f.values(k, n) {
		f.put(k, v, f.at(n))
	}
}

// values returns the value of a key, or the items of its list. It returns none after a fault.
func (f file) values(k Key, n *yaml.Node) (vs []string) {
	items := []*yaml.Node{n}
	if k.Kind == Texts && n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	for _, item := range items {
		if what, hint := k.typed(item); what != "" {
			f.fault(item, what, hint)
			return nil
		}
		v := item.Value
		if k.path && v != "" && !filepath.IsAbs(v) {
			v = filepath.Join(filepath.Dir(f.name), v)
		}
		vs = append(vs, v)
	}
	return vs
}

// words reads a list of words.
func (f file) words(k Key, n *yaml.Node) {
	var all []string
	for _, item := range n.Content {
		if item.Kind != yaml.ScalarNode || item.ShortTag() != "!!str" || strings.ContainsAny(item.Value, ", ") || item.Value == "" {
			f.fault(item, fmt.Sprintf("%s: expected words, got %s", k.Name, yamlfile.Describe(item)), "write a list such as "+k.sample())
			return
		}
		all = append(all, item.Value)
	}
	f.put(k, strings.Join(all, ","), f.at(n))
}

// typed returns what is wrong with the type of a value, or "".
func (k Key) typed(n *yaml.Node) (what, hint string) {
	expected := map[Kind]string{Switch: "true or false", Count: "a whole number", Bytes: "a size", Span: "a duration"}[k.Kind]
	if expected == "" {
		expected = "text"
	}
	what = fmt.Sprintf("%s: expected %s, got %s", k.Name, expected, yamlfile.Describe(n))
	hint = "write one value, such as " + k.sample()
	if n.Kind != yaml.ScalarNode {
		return what, hint
	}
	fits := false
	switch n.ShortTag() {
	case "!!null":
		return k.Name + " has no value", "write one, such as " + k.sample() + ", or remove the line"
	case "!!str":
		fits = k.Kind != Switch && k.Kind != Count || k.Kind == Switch && truth(n.Value) != "" || k.Kind == Count && isNumber(n.Value)
	case "!!bool":
		fits = k.Kind == Switch
	case "!!int":
		fits = k.Kind == Count || k.Kind == Bytes || k.Kind == Span || k.Name == "socket.mode" // the mode is read as text
	case "!!float":
		// A duration of 0.5s is text; a bare 0.5 has no unit and gets that hint.
		fits = k.Kind == Bytes || k.Kind == Span || k.Kind == Count || slices.Contains(k.Values, n.Value) // a version
	}
	switch {
	case fits:
		return "", ""
	case n.ShortTag() == "!!str" && k.Kind == Count:
		hint = "write digits, such as " + k.sample()
	case k.Kind == Text || k.Kind == Word || k.Kind == Texts || k.Kind == Words:
		hint = "put it in quotes"
	}
	return what, hint
}

// truth returns "true" or "false" for a value in any case, or "".
func truth(v string) string {
	if v = strings.ToLower(v); v == "true" || v == "false" {
		return v
	}
	return ""
}

func isNumber(v string) bool {
	_, err := strconv.ParseInt(v, 10, 64)
	return err == nil
}

// sample returns an example of a valid value, never "".
func (k Key) sample() string {
	if k.Kind == Words {
		return "[" + strings.Join(k.Values, ", ") + "]"
	}
	if e := k.example(); e != "" {
		return e
	}
	return `"..."`
}

func (f file) key(name string) (Key, bool) {
	return f.byName(name, func(k Key) string { return k.Name })
}

func (f file) isSection(name string) bool {
	for _, k := range f.keys {
		if s, _ := k.section(); s == name && s != "" {
			return true
		}
	}
	return false
}

// unknown reports an unknown key, and suggests the most likely one.
func (f file) unknown(key *yaml.Node, section string) {
	what := "unknown key " + fault.Quote(key.Value)
	if section != "" {
		what += " in section " + section
	}
	f.fault(key, what, f.likely(key.Value, section))
}

// likely returns the hint for an unknown key: the same name in another section, a section instead of a name with a dot,
// or a similar name here or elsewhere.
func (f file) likely(name, section string) string {
	if k, ok := f.key(name); ok {
		s, n := k.section()
		return fmt.Sprintf("write %s: and below it, indented, %s:", s, n)
	}
	if p := f.places(name); p != "" {
		return "it belongs " + p
	}
	var here, all []string
	for _, k := range f.keys {
		s, n := k.section()
		all = append(all, n)
		if s == section {
			here = append(here, n)
		}
		if section == "" && s != "" {
			here = append(here, s)
		}
	}
	if n := fault.Nearest(name, here); n != "" {
		return "did you mean " + n + "?"
	}
	if n := fault.Nearest(name, all); n != "" {
		return fmt.Sprintf("did you mean %s? It belongs %s", n, f.places(n))
	}
	return "docs/reference/configuration.md lists the keys"
}

// places returns where keys with this name belong, or "".
func (f file) places(name string) string {
	var in []string
	for _, k := range f.keys {
		s, n := k.section()
		if n != name {
			continue
		}
		if s == "" {
			return "at the top of the file, in no section"
		}
		in = append(in, s)
	}
	if in == nil {
		return ""
	}
	return "in section " + strings.Join(in, " or ")
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }
