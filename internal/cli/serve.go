package cli

import (
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

func serveCommand(p Process) *cobra.Command {
	var s settings
	var first firstStart
	var link, initial, insecure bool
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run the broker",
		Long: "Run the broker until SIGTERM or SIGINT. A second signal stops the broker immediately.\n\n" +
			"By default, the broker listens only on tcp://localhost:1883 and ws://localhost:8083/mqtt.\n" +
			"With --init, it serves a local network with TLS and passwords; see `myelin init`.\n" +
			"Every flag can also be set in the configuration file or the environment: --limits-max-inflight is max_inflight in the\n" +
			"limits section, or MYELIN_LIMITS_MAX_INFLIGHT. `myelin config check` validates all three. SIGHUP reloads the file.",
		Example: "  myelin serve\n" +
			"  myelin serve --init\n" +
			"  myelin serve --listen tcp://localhost:1883 --listen unix:///run/myelin.sock\n" +
			"  myelin serve --config myelin.yaml --log-level debug",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			signals := daemon.HangUps() // before the file is read, so that no later change is missed
			if insecure {
				if initial || s.file != "" {
					return Usage("--insecure cannot be used with a configuration file", "set `allow_unauthenticated: true` in the file")
				}
				s.openToAll()
			}
			initial = initial && !configuredByEnvironment(c, &s)
			wrote, err := first.prepare(c, &s, initial)
			if err != nil {
				return err
			}
			cfg, err := s.load()
			if err != nil {
				return err
			}
			unread, err := unreadFile(&s, cfg)
			if err != nil {
				return err
			}
			build := p.Build.withDefaults()
			process := daemon.Process{
				Env:        p.Env,
				Stderr:     p.Stderr,
				Signals:    signals,
				Version:    build.Version,
				Commit:     build.Commit,
				Parts:      p.Parts,
				Welcome:    initial,
				QuietStart: initial && screenOf(p.Stderr, p.Env) != nil,
				First:      wrote,
				Unread:     unread,
			}
			if link || initial {
				process.LoginLink = p.Stderr
			}
			NeedsToStop(c.Context(), math.MaxInt64) // shutdown_grace limits it
			return daemon.ServeAndRecover(c.Context(), process, cfg, s.load)
		},
	}
	s.withFile(c, p)
	s.withKeys(c, p)
	c.Flags().BoolVar(&link, "login-link", false, "print a login link for the web UI")
	c.Flags().BoolVar(&initial, "init", false,
		"use "+firstFile+" or the --config file, create it if missing, and print the addresses and a login link")
	c.Flags().BoolVar(&insecure, "insecure", false,
		"for tests: accept every client from every machine, by default on tcp://:1883 and ws://:8083/mqtt")
	first.with(c)
	c.SetUsageFunc(serveUsage)
	return c
}

// openToAll adds the settings that --insecure stands for. Listeners that the user has specified are kept.
func (s *settings) openToAll() {
	s.flags = append(s.flags,
		config.Flag{Name: "allow-unauthenticated", Value: "true"},
		config.Flag{Name: "authorization-allow-all", Value: "true"})
	isListener := func(f config.Flag) bool { return f.Name == "listen" }
	if !slices.ContainsFunc(s.flags, isListener) && config.Getenv(s.env)("MYELIN_LISTEN") == "" {
		for _, url := range config.PublicListeners() {
			s.flags = append(s.flags, config.Flag{Name: "listen", Value: url})
		}
	}
}
