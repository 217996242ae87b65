// Package part defines what a feature adds to the program: settings, a service, API operations, metrics and commands.
// The features are in internal/parts. Package main lists them, and packages cli and daemon iterate over that list.
//
// Start reading at Part, then at Service.
package part

import (
	"context"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// Part is one feature of the program. Each field but the name may be empty.
type Part struct {
	Name string
	// Settings describes the part's sections of the configuration.
	Settings config.Part
	// Check reports errors in the part's settings and in the files that they name. It opens nothing, and may log
	// warnings.
	Check func(c config.Config, env []string, log *slog.Logger) error
	// Warnings returns the part's settings that are valid but probably unintended.
	Warnings func(config.Config) fault.Faults
	// CheckChange returns an error if next cannot be applied by a reload, even though it may be valid after a restart.
	CheckChange func(started, next config.Config) error

	// New returns the service for one run of the daemon. It starts nothing, and the host has no broker yet.
	New func(*Host) Service
	// Recovers reports whether a new run of the daemon can repair the error that has ended the last one.
	Recovers func(error) bool

	// Operations adds the part's API operations without running the part. `myelin ctl` derives its commands from them.
	Operations func(*api.Options)
	// Metrics declares each metric that Service.Metrics can add, for the reference and the shipped dashboards.
	Metrics func(*metrics.Scrape)
	// Ctl adapts commands of `myelin ctl`, by the names of their operations.
	Ctl map[string]Ctl
	// Standalone is set by a part that can also run without a broker. It returns the data folder named in such a run's
	// configuration file, or "" if file is another kind of file. If file is empty, it returns the default folder.
	Standalone func(file string) string
	// Commands returns the subcommands that the part adds to `myelin`.
	Commands func(Program) []*cobra.Command

	// The rest is for commands that work on the data directory of a stopped broker.

	// CheckData reports damage in the part's files in the directory data. at is where to read the store: data itself,
	// or a copy.
	CheckData func(ctx context.Context, data, at string, report func(disk.Fault)) error
	// BackUp backs up a data directory that the store refuses with disk.ErrInCluster. It writes a summary to out, and
	// warnings to notes.
	BackUp func(ctx context.Context, data, to string, out, notes io.Writer) error
	// Bridges returns the part's bridges, so that an import can give them the queues of another broker's bridges.
	Bridges func(config.Config) []Bridge
	// Tokens returns the API tokens that the part has stored.
	Tokens func(ctx context.Context, data string) ([]api.ListedToken, error)
	// RemoveToken removes a stored API token by name.
	RemoveToken func(ctx context.Context, data, name string) error
	// Restored adds the restore from a dump to the audit trail.
	Restored func(ctx context.Context, data, dump string) error
}

// Bridge describes a bridge for an import.
type Bridge struct {
	Name     string
	ClientID string // at the remote broker
	Notes    string // for a session that continues the one at the remote broker; see store.Connection
}

// Program is what the commands of a part know about the program.
type Program struct {
	Args    []string // without the program's name
	Env     []string // NAME=value
	Stderr  io.Writer
	Version string
	Parts   []Part
}

// Ctl adds flags to the command of an operation. The command collects the parameters in params.
type Ctl func(c *cobra.Command, o api.Operation, params map[string]any) Around

// Around wraps the execution of a ctl command. It is called instead of the command's API operation, and can run that
// operation through its Call argument.
type Around func(*api.Caller, Call) error

// Call runs an operation with the parameters of a command, and prints its answer.
type Call func(context.Context, api.Operation) error

// Settings returns the sections of the parts, for package config.
func Settings(parts []Part) (all []config.Part) {
	for _, p := range parts {
		all = append(all, p.Settings)
	}
	return all
}

// Operations returns the table of everything that the API can do with these parts.
func Operations(parts []Part) []api.Operation { return api.Table(Extensions(parts, "", nil)...) }

// Extensions returns the arguments of api.New for a server that runs only one part. The parameters name and extend are
// the name and the Service.Extend of that part. The operations of all other parts respond that they are unavailable.
func Extensions(parts []Part, name string, extend func(*api.Options)) (all []func(*api.Options)) {
	for _, p := range parts {
		if p.Name == name {
			all = append(all, extend)
		} else if p.Operations != nil {
			all = append(all, p.Operations)
		}
	}
	return all
}

// RestartHint is the hint for an error of CheckChange.
const RestartHint = "restart the broker to apply this configuration"

// CheckSocket returns an error if a reload would change the address of an open socket, because only a restart can close
// that socket. The arguments are the name of the setting, its value at startup, and its new value.
func CheckSocket(key, started, next string) error {
	if started != next && started != "" && started != "off" {
		return fault.New(key+": the socket for "+started+" would stay open", RestartHint)
	}
	return nil
}
