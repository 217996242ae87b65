package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// findRunning points a ctl command to the program that this user runs, unless the command line, the environment, the
// working directory or the machine's service provide one.
func findRunning(c *cobra.Command, p Process) error {
	given := func(name string) bool { f := c.Flags().Lookup(name); return f != nil && f.Value.String() != "" }
	getenv := config.Getenv(p.Env)
	if c.Flags().Lookup("data") == nil || slices.ContainsFunc([]string{"data", "config", "url"}, given) || getenv("MYELIN_DATA") != "" {
		return nil
	}
	here, editsFile := exists(config.Default().Data), c.Parent().Name() == "token" // which the configuration may name
	if (here && editsFile) || standaloneHere(c.Context(), p.Parts) != "" {
		return nil
	}
	usual := dataDir{settings: settings{parts: p.Parts}, service: serviceFile}
	if dir, err := usual.find(nil); err == nil && control.Answers(c.Context(), dir) {
		return nil
	}
	all := control.RegisterOf(getenv).Running(c.Context())
	// A monitor without a broker is preferred for the monitor's commands, and a broker for all others.
	other := func(x control.Program) bool { return x.Monitor != (c.Annotations[annotStandalone] != "") }
	if preferred := slices.DeleteFunc(slices.Clone(all), other); len(preferred) > 0 {
		all = preferred
	}
	switch {
	case len(all) == 0:
		return nil
	case len(all) == 1 && !here:
		if editsFile && all[0].Config != "" {
			return errors.Join(c.Flags().Set("data", all[0].Data), c.Flags().Set("config", all[0].Config))
		}
		return c.Flags().Set("data", all[0].Data)
	}
	var flags []string
	for _, x := range all {
		flags = append(flags, "--data "+phrase.Printable(x.Data))
	}
	slices.Sort(flags)
	choices := strings.Join(flags, " or ")
	if here { // it is not replaced by another one, which the command might damage
		err := fmt.Errorf("%w in %s", control.ErrNotRunning, config.Default().Data)
		return withCode(exitNoConnection, err, "start it, or choose one that runs with "+choices)
	}
	return Usage(fmt.Sprintf("you run %d brokers or monitors", len(all)), "choose one with "+choices)
}
