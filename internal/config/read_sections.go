package config

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/yamlfile"
	"go.yaml.in/yaml/v3"
)

// Entry is one key of a section of a file, see ReadSections.
type Entry struct {
	At           Fault // only the location is set
	Section, Key string
	Values       []string // one, or those of a list
	List         bool
}

// ReadSections reads a YAML file of sections with keys, and checks only its structure. For each section it returns an
// Entry without a Key, followed by one Entry per key.
func ReadSections(name string) ([]Entry, Faults) {
	f := file{loader: &loader{}, name: name}
	root := f.document(name)
	if root == nil {
		return nil, f.sorted()
	}
	var entries []Entry
	f.pairs(root, "the file", func(section, val *yaml.Node) {
		entries = append(entries, Entry{At: Fault{Where: name, Line: section.Line}, Section: section.Value})
		if isNull(val) {
			return
		}
		f.pairs(val, "section "+section.Value, func(key, val *yaml.Node) {
			e := Entry{At: Fault{Where: name, Line: key.Line}, Section: section.Value, Key: key.Value}
			if f.entry(&e, val) {
				entries = append(entries, e)
			}
		})
	})
	return entries, f.sorted()
}

// entry reads the value of a key: a scalar or a list of scalars.
func (f file) entry(e *Entry, n *yaml.Node) bool {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		e.List, items = true, n.Content
	}
	for _, item := range items {
		if item.Kind != yaml.ScalarNode || item.ShortTag() == "!!null" {
			f.fault(item, fmt.Sprintf("%s: expected a value, got %s", e.Key, yamlfile.Describe(item)),
				"write one, or a list of them, or remove the line")
			return false
		}
		e.Values = append(e.Values, item.Value)
	}
	return true
}
