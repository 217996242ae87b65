package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

func monitorCommand(p Process) *cobra.Command {
	file, level, format, check := "monitor.yaml", "info", "text", false
	hub, location, agent := "", "", false
	c := &cobra.Command{
		Use:   "monitor",
		Short: "Run probes on schedules, keep the results, and send alerts",
		Long: "Run the probes of a file on their schedules until SIGTERM or SIGINT, keep all results, send alerts, and log when a probe\n" +
			"starts to fail or recovers. `myelin probe` runs a single probe, and docs/monitoring.md describes the file.\n" +
			"SIGHUP reads the file again; an error changes nothing.",
		Example: "  myelin monitor --config monitor.yaml\n" +
			"  myelin monitor --config monitor.yaml --check\n" +
			"  myelin monitor --config monitor.yaml --agent --location attic --hub mqtts://hub.example",
		Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o := daemon.MonitorOptions{File: file, Env: p.Env, Hub: hub, Location: location, Version: p.Build.withDefaults().Version}
			if !check {
				o.Signals = daemon.HangUps() // before the file is read, so that no later change is missed
			}
			m := daemon.NewMonitor(o)
			cfg, err := background.Await(c.Context(), m.Read)
			if err == nil && agent && cfg.Hub == nil {
				err = usage("an agent needs a hub", "name its broker with --hub, or `hub` in the file")
			}
			log := daemon.NewLog(p.Stderr, format, daemon.Levels()[level])
			defer log.Close()
			if err == nil && check {
				err = m.Check(c.Context(), cfg, log.Logger)
			}
			if err != nil {
				return err
			}
			if check {
				_, err = fmt.Fprintf(c.OutOrStdout(), "%s: ok\n", file)
				return err
			}
			needsToStop(c.Context(), time.Minute) // to store results, and finish notifications
			return m.Serve(c.Context(), cfg, log)
		},
	}
	c.AddCommand(exportCommand(p), exportEventsCommand(p), testNotifyCommand(p))
	g := newGroup(c, "Monitoring")
	g.file(&file, "config", "", "YAML `file` with the probes")
	g.toggle(&check, "check", "", "check the file and the connection to the hub, and end")
	g.toggle(&agent, "agent", "", "run the probes, and send the results to a hub")
	g.text(&hub, "hub", "", "`URL` of the hub's broker, such as mqtts://hub.example")
	g.text(&location, "location", "", "`name` of the place that the probes run at")
	g.choice(&level, []string{"debug", "info", "warn", "error"}, "log-level", "", "minimum level of logged lines")
	g.choice(&format, []string{"text", "json"}, "log-format", "", "format of the log")
	return c
}
