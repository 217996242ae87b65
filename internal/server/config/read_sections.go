package config

import (
	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// Entry is one key of a section of a file, see ReadSections.
type Entry struct {
	At           Fault // only the location is set
	Section, Key string
	Values       []string // a single value, or the items of a list
	List         bool
}

// ReadSections reads a YAML file of sections with keys, and checks only its structure. For each section it returns an
// Entry without a Key, followed by one Entry per key.
func ReadSections(name string) ([]Entry, Faults) {
	l := loader{file: name}
	root := l.document()
	if root == nil {
		return nil, l.faults
	}
	var entries []Entry
	l.add(yamlfile.Pairs(name, root, "the file", func(section, val *yaml.Node) {
		entries = append(entries, Entry{At: l.at(section), Section: section.Value})
		if yamlfile.IsNull(val) {
			return
		}
		l.add(yamlfile.Pairs(name, val, "section "+section.Value, func(key, val *yaml.Node) {
			values, faults := yamlfile.Texts(name, setting.Key{Name: key.Value, Kind: setting.Texts, Tag: `key:",digits"`}, val)
			l.add(faults)
			if faults == nil {
				entries = append(entries, Entry{
					At: l.at(key), Section: section.Value, Key: key.Value, Values: values, List: val.Kind == yaml.SequenceNode,
				})
			}
		}))
	}))
	return entries, l.sorted()
}
