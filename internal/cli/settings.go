package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/config"
	"github.com/myelin-mqtt/myelin/internal/setting"
)

// settings contains the sources of the configuration. They can be read again for a reload.
type settings struct {
	file  string
	env   []string
	flags []config.Flag
}

// withFile adds the flag --config, which can also be set in the environment.
func (s *settings) withFile(c *cobra.Command, p Process) {
	s.env = p.Env
	for _, e := range p.Env {
		if v, ok := strings.CutPrefix(e, "MYELIN_CONFIG="); ok {
			s.file = v
		}
	}
	c.Flags().StringVar(&s.file, "config", s.file, "configuration `file`, YAML (environment: MYELIN_CONFIG)")
}

// withKeys adds a flag for every setting.
func (s *settings) withKeys(c *cobra.Command) {
	for _, k := range config.Keys() {
		usage := strings.ReplaceAll(k.Doc, "`", "")
		if first, _, more := strings.Cut(usage, ". "); more {
			usage = first
		}
		f := c.Flags().VarPF(&settingFlag{key: k, to: s}, k.Flag, "", strings.TrimSuffix(usage, "."))
		if k.Kind == setting.Switch {
			f.NoOptDefVal = "true"
		}
	}
}

func (s *settings) load() (config.Config, error) {
	c, faults := config.Load(s.file, serverEnv(Process{Env: s.env}), s.flags)
	if len(faults) > 0 {
		return c, faults
	}
	return c, nil
}

// settingFlag is one flag. It only stores the text. Package config parses it, so that all invalid values are reported
// together.
type settingFlag struct {
	key config.Key
	to  *settings
}

func (v *settingFlag) String() string { return v.key.DefaultText() }

func (v *settingFlag) Set(s string) error {
	v.to.flags = append(v.to.flags, config.Flag{Name: v.key.Flag, Value: s})
	return nil
}

func (v *settingFlag) Type() string {
	switch v.key.Kind {
	case config.URLs:
		return "URL"
	case setting.Texts:
		return "text"
	case setting.Words:
		return "words"
	case setting.Word:
		return strings.Join(v.key.Words, "|")
	case setting.Switch:
		return "bool" // makes pflag print no type
	}
	return string(v.key.Kind)
}
