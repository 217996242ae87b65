package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

// firstFile is the configuration file of init, unless --config names another.
const firstFile = "myelin.yaml"

func initCommand(p Process) *cobra.Command {
	var s settings
	var first firstStart
	c := &cobra.Command{
		Use:   "init",
		Short: "Write the configuration and the keys of a broker for a local network",
		Long: "Write " + firstFile + ", or the file of --config, for a broker in a local network. An existing file is never changed.\n\n" +
			"The broker then has TLS on port 8883, with a certificate of its own authority. The keys go into a new data directory. " +
			"Clients need a password, and only those that are marked plain may use port 1883. " +
			"The web page is on port 8090. There is no default password.\n\n" +
			"`myelin serve --init` does the same if there is no such file, and then runs the broker.",
		Example: "  myelin init\n" +
			"  myelin init --config fleet.yaml --name broker.lan --tls-only --key ecdsa",
		Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			file := cmp.Or(s.file, firstFile)
			if err := first.write(file); errors.Is(err, fs.ErrExist) {
				return withHint(fmt.Errorf("%s exists already", file), "edit it, or name another file with --config")
			} else if err != nil {
				return err
			}
			s.file = file
			wrote, start := file, "myelin serve --init"
			if data := createKeys(c, &s); data != "" {
				wrote += ", and the keys in " + data
			}
			if file != firstFile {
				start += " --config " + file
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "Wrote %s. Start the broker with:\n\n  %s\n", wrote, start)
			return err
		},
	}
	s.withFile(c, p)
	first.with(c)
	return c
}

// createKeys returns the data directory in which it has created the keys, or "". A failure is only a warning, because
// each start creates missing keys.
func createKeys(c *cobra.Command, s *settings) (data string) {
	created := false
	cfg, err := s.load()
	if err == nil {
		created, err = daemon.CreateKeys(c.Context(), cfg)
	}
	switch {
	case created:
		return cfg.Data
	case err != nil:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: the next start must create the keys: %v\n", err)
	default:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: %s exists: the next start uses the keys in it, or creates them\n", cfg.Data)
	}
	return ""
}

// unreadFile returns firstFile if it is in the working directory, and serve was not told to read a file. It fails if
// the broker would then offer the data of that file's stored users to clients without a password.
func unreadFile(s *settings, cfg config.Config) (string, error) {
	if fi, err := os.Stat(firstFile); s.file != "" || err != nil || !fi.Mode().IsRegular() {
		return "", nil
	}
	meant, _ := (&settings{file: firstFile, env: s.env}).load() // a fault elsewhere in the file does not matter here
	theirs, errTheirs := os.Stat(meant.Data)
	ours, errOurs := os.Stat(cfg.Data)
	if meant.Identity.Enabled && !cfg.Identity.Enabled && cfg.Durability != "memory" &&
		errTheirs == nil && errOurs == nil && os.SameFile(theirs, ours) {
		return "", usage("without "+firstFile+" the broker would open "+cfg.Data+" and ignore its users and rules",
			"start it with `myelin serve --init`, or name another directory with --data")
	}
	return firstFile, nil
}

// firstStart contains the flags that init and serve --init share.
type firstStart struct{ config.First }

func (f *firstStart) with(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.Names, "name", nil,
		"`host` name or IP address under which devices reach the broker, for the new file; a container needs it")
	c.Flags().BoolVar(&f.TLSOnly, "tls-only", false, "leave port 1883 out of the new file")
	c.Flags().StringVar(&f.Key, "key", config.Default().TLS.AuthorityKey,
		"`kind` of keys in the new file: rsa suits all devices, ecdsa needs less CPU time")
	complete(c, "key", "rsa", "ecdsa")
}

// write creates the file. It fails with fs.ErrExist if there is one.
func (f *firstStart) write(file string) error {
	text, err := f.Text()
	if err != nil {
		return err
	}
	w, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	_, err = w.WriteString(text)
	if err = errors.Join(err, w.Sync(), w.Close()); err != nil { // a part of the file would leave the listeners open to all
		return errors.Join(fmt.Errorf("write the configuration: %w", err), os.Remove(file))
	}
	return nil
}

// prepare does what --init asks of serve, if it was given: it selects the file, and creates it if there is none.
func (f *firstStart) prepare(c *cobra.Command, s *settings, asked bool) error {
	chosen := slices.ContainsFunc([]string{"name", "tls-only", "key"}, c.Flags().Changed)
	if !asked {
		if chosen {
			return usage("--name, --tls-only and --key need --init", "`myelin serve --help` lists the flags for single settings")
		}
		return nil
	}
	s.file = cmp.Or(s.file, firstFile)
	switch err := f.write(s.file); {
	case err == nil:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: wrote %s\n", s.file)
	case !errors.Is(err, fs.ErrExist):
		return err
	case chosen:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: %s exists, so --name, --tls-only and --key change nothing\n", s.file)
	}
	return nil
}
