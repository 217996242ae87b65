package config

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// maxFile is the largest size of a configuration file, in MiB.
const maxFile = 1

// earlierImportMark identifies the files that Source.EarlierImport describes. Nothing writes it any more.
const earlierImportMark = "# Created by `myelin config import` from "

// Defaults returns what c would be if its file were empty, and nothing else set a value.
func (c Config) Defaults() Config {
	if c.Source.File == "" {
		return Default(c.Source.Parts...)
	}
	l := newLoader(c.Source.File, c.Source.Parts...)
	l.placeDefaults()
	return l.cfg
}

// Initial returns what c would be if its file were as `myelin init` writes it, and nothing else set a value.
func (c Config) Initial() Config {
	l := newLoader(c.Source.File, c.Source.Parts...)
	l.cfg = c.Defaults()
	text, _ := First{Key: l.cfg.TLS.AuthorityKey}.Text(c.Source.Parts...) // the default key is valid
	root, _ := yamlfile.Parse(l.file, []byte(text), maxFile)
	l.readDocument(root, Getenv(nil))
	return l.cfg
}

// placeDefaults puts the default files and directories beside the configuration file.
func (l *loader) placeDefaults() {
	for _, k := range l.keys {
		if k.Has("file") && k.Default != "" {
			k.Set(l.cfg.holder(k), filepath.Join(filepath.Dir(l.file), k.Default))
		}
	}
}

// readFile reads the settings of the YAML file.
func (l *loader) readFile(getenv func(string) string) {
	l.cfg.Source.File = l.file
	l.placeDefaults()
	root := l.document()
	if root == nil {
		l.cfg.Source.EmptyFile = l.file
		return
	}
	l.readDocument(root, getenv)
}

func (l *loader) readDocument(root *yaml.Node, getenv func(string) string) {
	keys := slices.Concat(l.keys, []setting.Key{{Name: "quotas.users"}, {Name: "quotas.roles"}})
	lists := map[string]List{}
	for _, list := range l.cfg.Lists() {
		keys = append(keys, setting.Key{Name: list.Name})
		lists[list.Name] = list
	}
	l.add(yamlfile.Walk(l.file, root, keys, "", func(k setting.Key, key, val *yaml.Node) {
		switch list, isList := lists[k.Name]; {
		case isList:
			value, faults := list.Read(l.file, val, getenv)
			l.cfg.Sections[k.Name] = value
			l.add(faults)
		case k.Name == "listeners":
			l.readListeners(val)
		case k.Name == "quotas.users", k.Name == "quotas.roles":
			l.readUserQuotas(key.Value, val)
		default:
			l.add(yamlfile.Set(l.file, k, val, l.cfg.holder(k)))
			l.places[k.Name] = l.at(val)
		}
	}))
}

// document returns the root of the file. It is nil if the file is empty or cannot be read.
func (l *loader) document() *yaml.Node {
	text, err := readable.File(l.file, maxFile<<20)
	if err != nil {
		hint := "check the path given with --config"
		if errors.Is(err, fs.ErrPermission) {
			hint = readable.Hint(l.file, err)
		}
		l.fault(Fault{Where: l.file}, "cannot read the file: "+readable.Cause(err).Error(), hint)
		return nil
	}
	l.cfg.Source.EarlierImport = bytes.Contains(text, []byte(earlierImportMark))
	root, faults := yamlfile.Parse(l.file, text, maxFile)
	l.add(faults)
	return root
}

func (l *loader) at(n *yaml.Node) Fault { return Fault{Where: l.file, Line: n.Line} }

// section holds the keys that a listener or user overrides.
type section struct {
	cfg    Config
	keys   []setting.Key
	places map[string]Fault // of the keys
	at     Fault
}

// readSection reads a section that applies to only one listener or user. Such a section accepts the same keys as the
// top-level section of the same name.
func (l *loader) readSection(name string, key, val *yaml.Node) *section {
	s := &section{at: l.at(key), places: map[string]Fault{}}
	l.add(yamlfile.Walk(l.file, val, l.keys, name, func(k setting.Key, key, val *yaml.Node) {
		l.add(yamlfile.Set(l.file, k, val, &s.cfg))
		s.keys = append(s.keys, k)
		s.places[k.Name] = l.at(key)
	}))
	return s
}

// with returns the configuration with the keys of a section applied. s may be nil.
func (c Config) with(s *section) Config {
	if s != nil {
		for _, k := range s.keys {
			k.Value(&c).Set(k.Value(&s.cfg))
		}
	}
	return c
}

// Section reads a section in another file, such as the monitor's. All other settings have their defaults.
func Section(file, name string, val *yaml.Node) (Config, Faults) {
	l := newLoader(file)
	s := l.readSection(name, val, val)
	return l.cfg.with(s), l.sorted()
}
