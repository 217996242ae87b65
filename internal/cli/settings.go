package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// settings contains the sources of the configuration. They can be read again for a reload.
type settings struct {
	file  string
	env   []string
	flags []config.Flag
	parts []part.Part
}

// withFile adds the flag --config, which can also be set in the environment.
func (s *settings) withFile(c *cobra.Command, p Process) {
	s.env = p.Env
	s.parts = p.Parts
	s.file = config.Getenv(p.Env)("MYELIN_CONFIG")
	c.Flags().StringVar(&s.file, "config", s.file, "configuration `file`, YAML (environment: MYELIN_CONFIG)")
}

// takeFile lets an argument stand for --config.
func (s *settings) takeFile(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
	case c.Flags().Changed("config"):
		return Usage("both --config and an argument specify a file", "use only one of them")
	case args[0] == "":
		return Usage("the file name is empty", "")
	default:
		s.file = args[0]
	}
	return nil
}

// keys returns the settings of the broker and its parts.
func (p Process) keys() []config.Key { return config.Keys(part.Settings(p.Parts)...) }

// withKeys adds a flag for every setting.
func (s *settings) withKeys(c *cobra.Command, p Process) {
	for _, k := range p.keys() {
		usage, _, _ := strings.Cut(strings.ReplaceAll(k.Doc, "`", ""), ". ")
		// The flag only stores the text. Package config parses it, so that all invalid values are reported together.
		v := &value{kind: placeholder(k), show: k.DefaultText, set: func(text string) error {
			s.flags = append(s.flags, config.Flag{Name: k.Flag, Value: text})
			return nil
		}}
		f := c.Flags().VarPF(v, k.Flag, "", strings.TrimSuffix(usage, "."))
		if k.Kind == setting.Switch {
			f.NoOptDefVal = "true"
		}
	}
}

func (s *settings) load() (config.Config, error) {
	c, faults := config.Load(s.file, serverEnv(Process{Env: s.env, Parts: s.parts}), s.flags, part.Settings(s.parts)...)
	return c, faults.Err()
}

// placeholder returns what the help shows for the value of a setting.
func placeholder(k config.Key) string {
	switch k.Kind {
	case config.URLs:
		return "URL"
	case setting.Texts:
		return "text"
	case setting.Words:
		return "words"
	case setting.Word:
		return strings.Join(k.Words, "|")
	case setting.Switch:
		return "bool" // makes pflag print no type
	}
	return string(k.Kind)
}
