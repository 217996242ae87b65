package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

func configCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Validate or import a configuration",
	}
	return Parent(c, checkCommand(p), importCommand(p))
}

func checkCommand(p Process) *cobra.Command {
	var s settings
	name := ""
	c := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Validate the configuration and report all errors",
		Long: "Read the configuration file, the environment, and every file they refer to, as `myelin serve` and a reload do, and report " +
			"every error with its location and a hint. The same setting flags apply.\n\n" +
			"When run as root, the check runs as the broker's user: the user of the systemd unit myelin.service, if it uses the same " +
			"file, or else the owner of the data directory. Files that this user cannot read are errors, and so are directories that the " +
			"unit hides or protects.",
		Example: "  myelin config check myelin.yaml\n" +
			"  sudo myelin config check --config /etc/myelin/myelin.yaml --user myelin",
		Args: cobra.MatchAll(WantArgs(0, 1), s.takeFile),
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.load()
			if err == nil && name == "" && len(s.flags) == 0 {
				if err := checkAsService(c.Context(), s.file, c.ErrOrStderr()); err != nil {
					return err
				}
			}
			if name := cmp.Or(name, serviceUser(os.DirFS("/"), s.file, cfg)); name != "" {
				if done, err := runAs(c, p, name); done || err != nil {
					return err
				}
			}
			if err == nil {
				err = errors.Join(daemon.Check(cfg, p.Parts, p.Env, c.ErrOrStderr()), checkWritable(cfg, p.Env))
			}
			if err != nil {
				_, errPrint := fmt.Fprintf(c.OutOrStdout(), "checked as the user %s\n", readable.Who())
				return errors.Join(err, errPrint)
			}
			for _, f := range auth.BadLines(cfg.Authentication.PasswordFile) {
				fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: %v; this user may not connect\n", f)
			}
			for _, f := range daemon.Warnings(cfg, p.Parts) {
				fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: %v\nmyelin: hint: %s\n", f, f.Hint)
			}
			what := cmp.Or(s.file, "no file given; defaults and environment")
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s: ok\nchecked as the user %s\n", what, readable.Who())
			return err
		},
	}
	s.withKeys(c, p)
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = true }) // the man page of serve lists these flags
	s.withFile(c, p)
	c.Flags().StringVar(&name, "user", "", "check as the user with this `name` or ID; requires root")
	return c
}

// checkWritable returns an error if systemd's sandbox makes the data or log directory read-only. It checks only when
// this process runs in a systemd unit. Otherwise the broker may see a different file system than this process does.
func checkWritable(cfg config.Config, env []string) error {
	if config.Getenv(env)("INVOCATION_ID") == "" {
		return nil
	}
	var dirs []string
	if cfg.Durability != "memory" {
		dirs = append(dirs, cfg.Data)
	}
	if cfg.Log.File != "" && !exists(cfg.Log.File) { // daemon.Check opens an existing file
		dirs = append(dirs, filepath.Dir(cfg.Log.File))
	}
	for _, dir := range dirs {
		if isReadOnly(dir) {
			return withHint(fmt.Errorf("%s: %w", dir, syscall.EROFS), readable.WriteHint(dir, syscall.EROFS))
		}
	}
	return nil
}
