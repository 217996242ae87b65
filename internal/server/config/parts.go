package config

import (
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Part holds what a part of the program adds to the configuration. The zero value adds nothing.
type Part struct {
	// Section is the name of the part's section, and Settings is the zero value of that section's struct. Its fields
	// use the same comments and tags as the fields of Config.
	Section  string
	Settings any
	// Restart says that a reload cannot apply a change of the section.
	Restart bool
	// Documentation is the file documentation.txt of the part's folder, see setting.Document.
	Documentation string
	// Checks holds additional validation functions, keyed by the name in a field's `check` tag.
	Checks map[string]func(v string) (what, hint string)
	// Lists are further sections, which can be set only in the file. Note is a text for the generated reference that
	// says where they are documented.
	Lists []List
	Note  string
	// First is the part's text for the file that `myelin init` generates. Authenticates says that the part stores
	// users, and that this text enables them. Without such a part, the generated file listens only on localhost.
	First         string
	Authenticates bool
	// Finish, if not nil, reports conflicting settings, and sets the fields of Config that are derived from the
	// section. places says where each key was set.
	Finish func(c *Config, places map[string]Fault) Faults
}

// List is a section that a part parses itself, because it is not a flat set of keys.
type List struct {
	Name string
	// Read returns a pointer to the value of the section, see Of.
	Read func(file string, n *yaml.Node, getenv func(string) string) (any, Faults)
	// Equal reports whether the section is the same in two configurations.
	Equal func(a, b Config) bool
}

// Of returns the section or list with the type T. It is the zero value if the configuration has none.
func Of[T any](c Config) (section T) {
	for _, v := range c.Sections {
		if p, ok := v.(*T); ok {
			return *p
		}
	}
	return section
}

// Lists returns the List sections of the broker and of all parts.
func (c Config) Lists() []List {
	all := []List{messagesList()}
	for _, p := range c.Source.Parts {
		all = append(all, p.Lists...)
	}
	return append(all, serviceLists()...)
}

// SplitAddresses returns the addresses in a setting. Commas or spaces separate them.
func SplitAddresses(list ...string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(list, ","), ",", " "))
}

// keys returns the settings of the part's section, and a pointer to a new value of its struct.
func (p Part) keys() (keys []setting.Key, section any) {
	if p.Settings == nil {
		return nil, nil
	}
	t := reflect.TypeOf(p.Settings)
	keys = setting.Keys(t)
	for i, k := range keys {
		keys[i].Name = p.Section + "." + k.Name
	}
	return keys, reflect.New(t).Interface()
}

// holder returns a pointer to the struct that has the field of a setting.
func (c *Config) holder(k setting.Key) any {
	name, _ := k.Section()
	if section, ok := c.Sections[name]; ok {
		return section
	}
	return c
}
