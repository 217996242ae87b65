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
)

// firstFile is the configuration file of init, unless --config names another.
const firstFile = "myelin.yaml"

func initCommand(p Process) *cobra.Command {
	var s settings
	var first firstStart
	c := &cobra.Command{
		Use:   "init",
		Short: "Write the configuration of a broker for a local network",
		Long: "Write " + firstFile + ", or the file of --config, for a broker in a local network. An existing file is never changed.\n\n" +
			"The broker then has TLS on port 8883, with a certificate of its own authority, whose keys it creates at its first start. " +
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
			_, err := fmt.Fprintf(c.OutOrStdout(), "Wrote %s. Start the broker with:\n\n  myelin serve --config %[1]s --init\n", file)
			return err
		},
	}
	s.withFile(c, p)
	first.with(c)
	return c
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
