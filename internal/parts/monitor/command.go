package monitor

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func commands(p part.Program) []*cobra.Command {
	return []*cobra.Command{monitorCommand(p), probeCommand(p)}
}

func monitorCommand(p part.Program) *cobra.Command {
	file := "monitor.yaml"
	level := "info"
	format := "text"
	check := false
	hub := ""
	location := ""
	agent := false
	c := &cobra.Command{
		Use:   "monitor",
		Short: "Run scheduled probes, store the results and send alerts",
		Long: "Run the probes in a file on their schedules until SIGTERM or SIGINT, store all results, send alerts, and log when a\n" +
			"probe starts to fail or recovers. `myelin probe` runs a single probe, and docs/tasks/monitoring.md describes the file.\n" +
			"SIGHUP reloads the file. If the file has errors, the current configuration stays in effect.",
		Example: "  myelin monitor --config monitor.yaml\n" +
			"  myelin monitor --config monitor.yaml --check\n" +
			"  myelin monitor --config monitor.yaml --agent --location attic --hub mqtts://hub.example",
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o := options{Program: p, File: file, Hub: hub, Location: location}
			if !check {
				o.Signals = daemon.HangUps() // before the file is read, so that no later change is missed
			}
			m := newRunner(o)
			cfg, err := background.Await(c.Context(), m.read)
			if err == nil && agent && cfg.Hub == nil {
				err = cli.Usage("an agent needs a hub", "specify the hub's broker with --hub, or with `hub` in the file")
			}
			log := daemon.NewLog(c.ErrOrStderr(), format, daemon.Levels()[level])
			defer log.Close()
			if err == nil && check {
				err = m.check(c.Context(), cfg, log.Logger)
			}
			if err != nil {
				return err
			}
			if check {
				_, err = fmt.Fprintf(c.OutOrStdout(), "%s: ok\n", file)
				return err
			}
			cli.NeedsToStop(c.Context(), time.Minute) // to store results, and finish notifications
			return m.serveAlone(c.Context(), cfg, log)
		},
	}
	c.AddCommand(exportCommand(), exportEventsCommand(), testNotifyCommand(p))
	g := cli.NewGroup(c, "Monitoring")
	g.File(&file, "config", "", "YAML `file` with the probes")
	g.Toggle(&check, "check", "", "check the file and the connection to the hub, and exit")
	g.Toggle(&agent, "agent", "", "run the probes and send the results to a hub")
	g.Text(&hub, "hub", "", "`URL` of the hub's broker, such as mqtts://hub.example")
	g.Text(&location, "location", "", "`name` of the location where the probes run")
	g.Choice(&level, []string{"debug", "info", "warn", "error"}, "log-level", "", "minimum log level")
	g.Choice(&format, []string{"text", "json"}, "log-format", "", "log format")
	return c
}
