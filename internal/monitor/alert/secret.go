package alert

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Secret is a text that can be stored outside of the configuration: `url: https://...`, `url: {file: hook}` or
// `url: {env: HOOK_URL}`.
type Secret struct {
	Text string
	File string
	Env  string
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *Secret) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		s.Text = n.Value
		return nil
	}
	type plain Secret
	if err := n.Decode((*plain)(s)); err != nil || (s.File == "") == (s.Env == "") {
		return errors.New("use a text, {file: NAME} or {env: NAME}")
	}
	return nil
}

// Place locates secrets and files.
type Place struct {
	Getenv func(string) string
	Folder string // of the configuration file
}

// Path returns a file name relative to the folder of the configuration file.
func (p Place) Path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(p.Folder, name)
}

// resolve replaces a secret by its text. name is that of the setting, for errors.
func (p Place) resolve(name string, s *Secret) error {
	text, err := p.Find(*s)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	*s = Secret{Text: text}
	return nil
}

// Find returns the text of a secret, or "" if there is none.
func (p Place) Find(s Secret) (string, error) {
	switch {
	case s.File != "":
		text, err := probe.ReadSecret(p.Path(s.File))
		if err != nil {
			return "", fmt.Errorf("read a secret: %w", err)
		}
		return strings.TrimRight(text, "\r\n"), nil
	case s.Env != "":
		v := ""
		if p.Getenv != nil {
			v = p.Getenv(s.Env)
		}
		if v == "" {
			return "", fmt.Errorf("the environment variable %s is not set", s.Env)
		}
		return v, nil
	}
	return s.Text, nil
}
