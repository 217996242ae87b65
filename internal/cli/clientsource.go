package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// The flags of a client command can also be set in the environment and in a file. From highest to lowest precedence,
// the sources are: the command line, MYELIN_PUB_NAME, MYELIN_NAME, the command's section of the file, and the section
// "all". A setting is ignored if it conflicts with a setting of higher precedence. For example, -L overrides a host in
// the file.

const (
	envPrefix  = "MYELIN_"
	allSection = "all"
	configFlag = "config"
)

// flagSetting holds the values that the environment or the configuration file gives to one flag.
type flagSetting struct {
	at     fault.Fault // where the setting was found, for error messages
	flag   *pflag.Flag
	values []string
}

// layer holds the flag settings from one source, which all have the same precedence.
type layer []flagSetting

// fill gives each flag that is missing from the command line its value from the environment or the configuration file,
// if any. Afterwards, a flag's Changed field is true whichever of the three sources set it.
func fill(c *cobra.Command, p Process) error {
	if err := checkCommandLine(c); err != nil {
		return err
	}
	own, general, faults := envLayers(c, p)
	layers := []layer{own, general}
	if name := clientFile(c, p.Env); name != "" {
		section, all, bad := fileLayers(c, p, name)
		layers = append(layers, section, all)
		faults = append(bad, faults...)
	}
	for _, l := range layers {
		faults = append(faults, l.apply(c)...)
	}
	if len(faults) > 0 {
		faults.Sort()
		return withCode(exitUsage, faults, "")
	}
	return nil
}

// checkCommandLine returns an error if the command line has two mutually exclusive flags, or a secret flag that may be
// set only in the environment or a file.
func checkCommandLine(c *cobra.Command) error {
	for _, f := range ChangedFlags(c) {
		if f.Annotations[annotRefused] != nil {
			return misuse("the command line is visible to all local users; use --key-password-file or set MYELIN_KEY_PASSWORD",
				"--%s: cannot be given on the command line", f.Name)
		}
		for _, other := range f.Annotations[annotExcludes] {
			if o := c.Flags().Lookup(other); o != nil && o.Changed {
				return misuse("remove one of them", "%s and %s are mutually exclusive", Dashed(f), Dashed(o))
			}
		}
	}
	return nil
}

// Dashed returns a flag with its dashes: -q, or --retain.
func Dashed(f *pflag.Flag) string {
	if f.Shorthand != "" {
		return "-" + f.Shorthand
	}
	return "--" + f.Name
}

// apply sets the command's flags to the values in l. It skips any flag that a source of higher precedence has already
// set, or that conflicts with such a flag.
func (l layer) apply(c *cobra.Command) (faults fault.Faults) {
	taken := map[string]bool{}
	c.Flags().Visit(func(f *pflag.Flag) { taken[f.Name] = true })
	free := func(f *pflag.Flag) bool {
		others := slices.Concat(f.Annotations[annotExcludes], f.Annotations[annotYields])
		return !taken[f.Name] && !slices.ContainsFunc(others, func(n string) bool { return taken[n] })
	}
	here := map[string]fault.Fault{}
	for _, g := range l {
		if !free(g.flag) {
			continue
		}
		for _, other := range g.flag.Annotations[annotExcludes] {
			if first, given := here[other]; given {
				faults = append(faults, g.at.With(fmt.Sprintf("cannot be combined with %s", first.Place()), "remove one of them"))
			}
		}
		here[g.flag.Name] = g.at
		FlagGroup{}.annotate(g.flag, annotFilled, "true")
		faults = append(faults, g.put(c.Flags())...)
	}
	return faults
}

// put assigns g.values to g.flag, which must be in the given flag set. It returns a fault for the first invalid value.
func (g flagSetting) put(set *pflag.FlagSet) fault.Faults {
	if v, ok := g.flag.Value.(*value); len(g.values) > 1 && (!ok || !v.list) {
		return fault.Faults{g.at.With(fileKey(g.flag)+": expected one value, got a list", "write one")}
	}
	for _, v := range g.values {
		if err := set.Set(g.flag.Name, v); err != nil {
			what := fmt.Sprint(errors.Unwrap(err)) // without pflag's own words
			if g.flag.Annotations[annotSecret] != nil {
				what = "it cannot be read"
			}
			return fault.Faults{g.at.With(fileKey(g.flag)+": "+what, "`myelin help client-config` explains the syntax")}
		}
	}
	return nil
}

// envName returns the environment variable for a flag.
func envName(prefix, flag string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// commandPrefix returns the prefix of environment variables for one command.
func commandPrefix(c *cobra.Command) string { return envName(envPrefix, c.Name()) + "_" }

// settable returns the flags of a command that can be set in the environment and the file.
func settable(c *cobra.Command) (flags []*pflag.Flag) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && f.Name != configFlag && f.Annotations[annotTyped] == nil {
			flags = append(flags, f)
		}
	})
	return flags
}

// envLayers reads flag settings from the environment. The first layer holds the variables for this command only, such
// as MYELIN_PUB_QOS. The second layer holds the variables for all commands, such as MYELIN_QOS.
func envLayers(c *cobra.Command, p Process) (own, general layer, faults fault.Faults) {
	values := map[string]string{}
	for _, e := range config.WithoutServices(p.Env) {
		// Some launchers set a variable to an empty value to unset it.
		n, v, _ := strings.Cut(e, "=")
		if v != "" && strings.HasPrefix(n, envPrefix) {
			values[n] = v
		}
	}
	isBrokerSetting := p.brokerSettings()
	add := func(l layer, f *pflag.Flag, name string) layer {
		if v, ok := values[name]; ok && !isBrokerSetting(name) {
			return append(l, flagSetting{at: fault.Fault{Where: name}, flag: f, values: splitEnvValue(f, v)})
		}
		return l
	}
	prefix := commandPrefix(c)
	var names []string
	for _, f := range settable(c) {
		names = append(names, envName(prefix, f.Name))
		own = add(own, f, envName(prefix, f.Name))
		general = add(general, f, envName(envPrefix, f.Name))
	}
	for _, n := range slices.Sorted(maps.Keys(values)) {
		if strings.HasPrefix(n, prefix) && n != prefix+"CONFIG" && !slices.Contains(names, n) {
			hint := fault.Suggest(n, names, fmt.Sprintf("`%s --help` lists the flags", c.CommandPath()))
			faults = append(faults, fault.Fault{Where: n, What: "no such setting", Hint: hint})
		}
	}
	return own, general, faults
}

// brokerSettings returns a function that reports whether an environment variable is a setting of the broker.
func (p Process) brokerSettings() func(name string) bool {
	keys := sync.OnceValue(p.keys)
	return func(name string) bool {
		isSetting := func(k config.Key) bool { return k.Env == name }
		return name == "MYELIN_CONFIG" || name == config.ContainerVariable || slices.ContainsFunc(keys(), isSetting)
	}
}

// splitEnvValue splits an environment variable into one value per line if the flag can be repeated. Otherwise it
// returns v as the only value.
func splitEnvValue(f *pflag.Flag, v string) []string {
	if x, ok := f.Value.(*value); ok && x.list {
		return strings.Split(strings.TrimSuffix(v, "\n"), "\n")
	}
	return []string{v}
}

// clientFile returns the path of the client configuration file. If neither a flag nor the environment names a file, it
// returns the default path, or "" if no file exists there.
func clientFile(c *cobra.Command, env []string) string {
	get := config.Getenv(env)
	if f := c.Flags().Lookup(configFlag); f.Changed {
		return f.Value.String()
	}
	if name := cmp.Or(get(commandPrefix(c)+"CONFIG"), get("MYELIN_CLIENT_CONFIG")); name != "" {
		return name
	}
	dir := get("XDG_CONFIG_HOME")
	if dir == "" && runtime.GOOS == "windows" {
		dir = get("APPDATA")
	}
	if dir == "" && get("HOME") != "" {
		dir = filepath.Join(get("HOME"), ".config")
	}
	if dir == "" {
		return ""
	}
	name := filepath.Join(dir, "myelin", "client.yaml")
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return name
}

// fileLayers reads flag settings from the named configuration file. It returns the command's own section and the
// section "all". Settings for other commands are only validated.
func fileLayers(c *cobra.Command, p Process, name string) (section, all layer, faults fault.Faults) {
	// owners maps a section and a key to the commands that the key applies to.
	owners := map[string]map[string][]*cobra.Command{allSection: {}}
	others := clientCommands(p)
	for _, x := range append(others, c) {
		owners[x.Name()] = map[string][]*cobra.Command{}
		for _, f := range settable(x) {
			key := fileKey(f)
			owners[x.Name()][key] = []*cobra.Command{x}
			owners[allSection][key] = append(owners[allSection][key], x)
		}
	}
	sections := []string{allSection}
	for _, x := range others {
		sections = append(sections, x.Name())
	}
	entries, faults := config.ReadSections(name)
	for _, e := range entries {
		keys, known := owners[e.Section]
		if !known && e.Key == "" {
			faults = append(faults, e.At.With(fmt.Sprintf("unknown section %q", e.Section), likely(e.Section, sections)))
		}
		if !known || e.Key == "" {
			continue
		}
		commands := keys[e.Key]
		if len(commands) == 0 {
			what := fmt.Sprintf("unknown key %q in section %s", e.Key, e.Section)
			faults = append(faults, e.At.With(what, likely(e.Key, slices.Sorted(maps.Keys(keys)))))
			continue
		}
		g := flagSetting{at: e.At, flag: c.Flags().Lookup(flagName(e.Key)), values: e.Values}
		switch {
		case !slices.Contains(commands, c):
			faults = append(faults, g.tryOn(commands, flagName(e.Key))...)
		case e.Section == allSection:
			all = append(all, g)
		default:
			section = append(section, g)
		}
	}
	return section, all, faults
}

// tryOn checks that at least one of the commands accepts g.values for the named flag, and returns a fault otherwise.
// One command is enough, because flags with the same name can take different values in different commands.
func (g flagSetting) tryOn(commands []*cobra.Command, name string) (faults fault.Faults) {
	for _, c := range commands {
		g.flag = c.Flags().Lookup(name)
		if faults = g.put(c.Flags()); len(faults) == 0 {
			break
		}
	}
	return faults
}

func fileKey(f *pflag.Flag) string { return strings.ReplaceAll(f.Name, "-", "_") }

func likely(name string, names []string) string {
	if len(names) < 10 {
		return fault.Suggest(name, names, "valid choices: "+strings.Join(names, ", "))
	}
	return fault.Suggest(name, names, "docs/reference/cli.md lists the flags, which are also the keys, with _ in place of -")
}

// serverEnv returns the environment from which the broker reads its settings. It removes the MYELIN_ variables meant
// for client commands, because the broker would reject them as unknown.
func serverEnv(p Process) []string {
	if !slices.ContainsFunc(p.Env, func(e string) bool { return strings.HasPrefix(e, envPrefix) }) {
		return p.Env // without building the client commands
	}
	isBrokerSetting := p.brokerSettings()
	prefixes := []string{"MYELIN_CTL_"}
	names := map[string]bool{"MYELIN_CLIENT_CONFIG": true}
	for _, c := range clientCommands(p) {
		prefixes = append(prefixes, commandPrefix(c))
		c.Flags().VisitAll(func(f *pflag.Flag) { names[envName(envPrefix, f.Name)] = true })
	}
	return slices.DeleteFunc(slices.Clone(p.Env), func(e string) bool {
		n, _, _ := strings.Cut(e, "=")
		return (names[n] && !isBrokerSetting(n)) || slices.ContainsFunc(prefixes, func(x string) bool { return strings.HasPrefix(n, x) })
	})
}
