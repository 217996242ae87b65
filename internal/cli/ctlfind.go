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

// findRunning looks for a broker or monitor that the current user is running, and points the ctl command's --data flag
// at its directory. This is the last resort. It applies only if no broker was found through the command line, the
// environment, the working directory or the system service.
func findRunning(c *cobra.Command, p Process) error {
	given := func(name string) bool { f := c.Flags().Lookup(name); return f != nil && f.Value.String() != "" }
	getenv := config.Getenv(p.Env)
	if c.Flags().Lookup("data") == nil || slices.ContainsFunc([]string{"data", "config", "url"}, given) || getenv("MYELIN_DATA") != "" {
		return nil
	}
	here := exists(config.Default().Data)
	editsFile := c.Parent().Name() == "token" // the token file, which the configuration may name
	if (here && editsFile) || standaloneHere(c.Context(), p.Parts) != "" {
		return nil
	}
	usual := dataDir{settings: settings{parts: p.Parts}, service: serviceFile}
	if dir, err := usual.find(nil); err == nil && control.Answers(c.Context(), dir) {
		return nil
	}
	all := control.RegisterOf(getenv).Running(c.Context())
	// Monitor commands prefer a standalone monitor, and all other commands prefer a broker.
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
	// If the broker of the working directory is stopped, do not fall back to another broker: the command might damage
	// it.
	if here {
		err := fmt.Errorf("%w in %s", control.ErrNotRunning, config.Default().Data)
		return withCode(exitNoConnection, err, "start it, or choose a running one with "+choices)
	}
	return Usage(fmt.Sprintf("you are running %d brokers or monitors", len(all)), "choose one with "+choices)
}
