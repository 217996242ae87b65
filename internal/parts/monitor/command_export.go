package monitor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

// exportCommand returns `myelin monitor export`, which exports the runs of a running or stopped monitor.
func exportCommand() *cobra.Command {
	return resultsCommand(&cobra.Command{
		Use:   "export",
		Short: "Export probe runs for a period as CSV or JSON lines",
		Long: "Export probe runs for a period as CSV or JSON lines, oldest first, from a running or stopped monitor.\n" +
			"For a monitor inside a broker, use `myelin ctl run export`.",
		Example: "  myelin monitor export --since 168h >week.csv\n" +
			"  myelin monitor export --probe heater --failed --format jsonl",
	})
}

// exportEventsCommand returns `myelin monitor export-events`, which exports the events of a running or stopped monitor.
func exportEventsCommand() *cobra.Command {
	return resultsCommand(&cobra.Command{
		Use:   "export-events",
		Short: "Export monitor events as CSV or JSON lines",
		Long: "Export events as CSV or JSON lines, oldest first, from a running or stopped monitor. " +
			"Events include\n" +
			"probe failures and recoveries, alerts, notifications and silences.",
		Example: "  myelin monitor export-events --from 2026-12-01 --to 2027-01-01 >december.csv\n" +
			"  myelin monitor export-events --kind alert --probe heater --format jsonl",
	})
}

// resultsCommand sets up c to run the API operation named c.Use on the history in the --data folder, and returns c.
func resultsCommand(c *cobra.Command) *cobra.Command {
	o, _ := api.Find(api.Table(new(API).Extend), c.Use) // a test checks that it exists
	dir := monitor.DataIn("")
	params := map[string]any{}
	c.Args = cli.NoArgs
	cli.ParamFlags(c, o.Params, params)
	c.Flags().StringVar(&dir, "data", dir, "`directory` with the probe results (data in the monitor's file)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		caller, done, err := openResults(c.Context(), dir, daemon.NewLogger(c.ErrOrStderr(), "text", slog.LevelWarn))
		if err != nil {
			return err
		}
		return errors.Join(cli.CtlFailed(cli.ClosedPipe(caller.Copy(c.Context(), o, params, phrase.Escaping(c.OutOrStdout())))), done())
	}
	return c
}

// openResults returns an API client for the history in dir. It connects to the monitor that uses dir or, if none is
// running, starts a temporary API server in this process. The caller must call done when finished.
func openResults(ctx context.Context, dir string, log *slog.Logger) (caller *api.Caller, done func() error, err error) {
	if c, err := control.Dial(ctx, dir); err == nil {
		return api.Local(dir), c.Close, nil
	}
	if _, err := os.Stat(filepath.Join(dir, series.File)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fault.WithHint(fmt.Errorf("%s contains no monitor history", dir), "specify the directory with --data")
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: log})
	if errors.Is(err, series.ErrInUse) {
		err = fault.WithHint(err, "for a broker, use `myelin ctl run export`")
	}
	if err != nil {
		return nil, nil, err
	}
	own, err := os.MkdirTemp("", "myelin-export-") // a directory that other users cannot enter
	if err != nil {
		return nil, nil, errors.Join(err, h.Close())
	}
	ln, err := control.Listen(own)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(own), h.Close())
	}
	a := API{Running: func() *Monitoring { return &Monitoring{Results: h} }}
	s := api.New(api.Options{Logger: log}, a.Extend)
	s.Serve(ln)
	return api.Local(own), func() error {
		s.Close()
		return errors.Join(os.RemoveAll(own), h.Close())
	}, nil
}
