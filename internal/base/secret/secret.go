// Package secret finds the passwords, tokens and addresses that a configuration keeps in files or in the environment.
package secret

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// MaxBytes limits the size of a file with a secret.
const MaxBytes = 64 << 10

// Value is a text that can be stored outside of the configuration: `url: https://...`, `url: {file: hook}` or
// `url: {env: HOOK_URL}`.
type Value struct {
	Text string
	File string
	Env  string
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *Value) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		s.Text = n.Value
		return nil
	}
	type plain Value
	if err := n.Decode((*plain)(s)); err != nil || (s.File == "") == (s.Env == "") {
		return errors.New("use a text, {file: NAME} or {env: NAME}")
	}
	return nil
}

// Place holds the environment and the base directory that are used to look up secrets and files.
type Place struct {
	Getenv func(string) string
	Folder string // of the configuration file
}

// Path resolves a relative file name against the directory of the configuration file.
func (p Place) Path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(p.Folder, name)
}

// Resolve loads a secret from its file or environment variable, and replaces *s with the literal text. name identifies
// the setting in errors.
func (p Place) Resolve(name string, s *Value) error {
	text, err := p.Find(*s)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	*s = Value{Text: text}
	return nil
}

// Find returns the text of a secret, or "" if there is none.
func (p Place) Find(s Value) (string, error) {
	switch {
	case s.File != "":
		text, err := ReadFile(p.Path(s.File))
		if err != nil {
			return "", fmt.Errorf("read a secret: %w", err)
		}
		text = TrimBlankLines(text)
		if strings.TrimSpace(text) == "" {
			return "", fmt.Errorf("read a secret: %s is empty", p.Path(s.File))
		}
		return text, nil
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

// ReadFile reads a file with a secret, see readable.Secret. The caller removes the final line break.
func ReadFile(name string) (string, error) {
	file, err := readable.File(name, MaxBytes)
	return readable.Secret(file), err
}

// TrimBlankLines removes the line break and the blank lines at the end of a secret. Spaces on its last line stay.
func TrimBlankLines(text string) string {
	end := len(strings.TrimRight(text, " \t\r\n"))
	if i := strings.IndexAny(text[end:], "\r\n"); i >= 0 {
		return text[:end+i]
	}
	return text
}
