package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// firstFile is the default name of the configuration file that `myelin init` generates.
const firstFile = "myelin.yaml"

func initCommand(p Process) *cobra.Command {
	var s settings
	var first firstStart
	var service bool
	var from string
	c := &cobra.Command{
		Use:   "init",
		Short: "Generate a configuration and keys for a broker on a local network",
		Long: "Write " + firstFile + ", or the file given by --config, for a broker on a local network. An existing file is never " +
			"changed.\n\nThe broker then serves TLS on port 8883, with a certificate from its built-in CA. The keys are stored in a new " +
			"data directory. Clients need a password, and only users marked plain may use port 1883. The web UI is on port 8090. There " +
			"is no default password.\n\n`myelin serve --init` does the same if the file does not exist, and then runs the " +
			"broker.\n\n--service sets up the Debian package's service instead and restarts it. It replaces " + serviceFile +
			" only if that file still has the package defaults. With --from, the service takes over a stopped broker, with its " +
			"configuration, users, keys and messages.",
		Example: "  myelin init\n" +
			"  myelin init --config fleet.yaml --name broker.lan --tls-only --key ecdsa\n" +
			"  sudo myelin init --service\n" +
			"  sudo myelin init --service --from ~/broker",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			given := func(flags ...string) bool { return slices.ContainsFunc(flags, c.Flags().Changed) }
			switch {
			case given("from") && (!service || from == "" || given("name", "tls-only", "key")):
				return Usage("--from needs --service and a directory, which provides all settings",
					"run `sudo myelin init --service --from FOLDER`")
			case service && given("config", "data"):
				return Usage("the service uses "+serviceFile+" and "+serviceData, "omit --config and --data")
			case service:
				return setUpService(c.Context(), p, first.First, from)
			}
			return initFolder(c, &s, &first)
		},
	}
	s.withFile(c, p)
	first.with(c)
	c.Flags().StringVar(&first.Data, "data", "", "data `directory` to set in the new file (default: myelin-data next to it)")
	c.Flags().BoolVar(&service, "service", false, "set up and restart the Debian package's service; requires root")
	c.Flags().StringVar(&from, "from", "", "with --service: `directory` or configuration file of a stopped broker to migrate")
	return c
}

// initFolder implements `myelin init` without --service. It writes the configuration file and creates the TLS keys.
func initFolder(c *cobra.Command, s *settings, first *firstStart) error {
	const forService = "`sudo myelin init --service` sets up the system service"
	s.file = cmp.Or(s.file, firstFile)
	switch err := first.write(s); {
	case err != nil && s.file == serviceFile:
		return withHint(err, forService)
	case errors.Is(err, fs.ErrExist):
		return withHint(fmt.Errorf("%s already exists", s.file), "edit it, or specify another file with --config")
	case err != nil:
		return err
	}
	wrote := s.file
	start := "myelin serve --init"
	if data := createKeys(c, s); data != "" {
		wrote += ", and the keys in " + data
	}
	if s.file != firstFile {
		start += " --config " + s.file
	}
	if hasService() {
		start += "\n\nThis broker is separate from the service. " + forService + "."
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "Wrote %s. Start the broker with:\n\n  %s\n", wrote, start)
	return err
}

// createKeys creates the broker's TLS keys and returns their data directory, or "" if it created none. A failure is
// only a warning, because the broker creates missing keys when it starts.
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
		fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: the keys must be created at the next start: %v\n", err)
	default:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: %s exists: the broker will use the keys there, or create them at startup\n", cfg.Data)
	}
	return ""
}

// unreadFile detects that serve is about to ignore a myelin.yaml in the working directory, because no configuration
// file was specified. It returns the name of the ignored file, or "" if there is none.
//
// It returns an error if the broker would lack the protection that the file asks for, or may ask for. A broker that
// was given a store of its own is a second broker, to which the file does not apply.
func unreadFile(s *settings, cfg config.Config) (string, error) {
	if fi, err := os.Stat(firstFile); s.file != "" || err != nil || !fi.Mode().IsRegular() {
		return "", nil
	}
	meant, err := (&settings{file: firstFile, env: s.env, parts: s.parts}).load()
	sameStore := cfg.Durability != "memory" && sameFile(meant.Data, cfg.Data)
	defaultStore := cfg.Durability != "memory" && cfg.Data == config.Default().Data
	isOpen := (sameStore || defaultStore) && daemon.OpenByDefault(cfg)
	const hint = "start the broker with `myelin serve --config " + firstFile + "`; to ignore the file, add "
	const openHint = hint + "--allow-unauthenticated"
	switch {
	case isOpen && err != nil:
		return "", Usage(firstFile+" has errors and is not used, so the broker would accept every client", openHint)
	case isOpen && daemon.RestrictsAccess(meant):
		return "", Usage(firstFile+" restricts access but is not used, so the broker would accept every client", openHint)
	case sameStore && meant.StoredUsers && !cfg.StoredUsers && !cfg.AllowUnauthenticated && !cfg.Authorization.AllowAll:
		return "", Usage("without "+firstFile+" the broker would open "+cfg.Data+" and ignore its users and rules",
			hint+"--authorization-allow-all")
	}
	return firstFile, nil
}

// firstStart contains the flags that init and serve --init share.
type firstStart struct{ config.First }

func (f *firstStart) with(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.Names, "name", nil,
		"`host` name or IP address that devices connect to, for the new file")
	c.Flags().BoolVar(&f.TLSOnly, "tls-only", false, "omit port 1883 from the new file")
	c.Flags().StringVar(&f.Key, "key", config.Default().TLS.AuthorityKey,
		"`kind` of TLS keys to set in the new file: rsa works with all devices, ecdsa uses less CPU")
	complete(c, "key", "rsa", "ecdsa")
}

// write generates the configuration file. It fails with fs.ErrExist if the file already exists.
func (f *firstStart) write(s *settings) error {
	if config.InContainer(s.env) && len(f.Names) == 0 { // the container's own addresses do not lead to its published ports
		f.Names = []string{"127.0.0.1"}
	}
	file := s.file
	if f.Data != "" { // a relative name in the file would begin at the file's folder
		abs, err := filepath.Abs(f.Data)
		if err != nil {
			return err
		}
		f.Data = abs
	}
	text, err := f.Text(part.Settings(s.parts)...)
	if err != nil {
		return err
	}
	w, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return withHint(fmt.Errorf("write the configuration: %w", err), readable.WriteHint(filepath.Dir(file), err))
	}
	_, err = w.WriteString(text)
	if err = errors.Join(err, w.Sync(), w.Close()); err != nil { // the next start would use a part of the file
		return errors.Join(fmt.Errorf("write the configuration: %w", err), os.Remove(file))
	}
	return nil
}

// configuredByEnvironment reports whether a container without a configuration file has settings that decide who may
// connect. The image's command then generates no file, because its ACL would deny these clients every topic.
func configuredByEnvironment(c *cobra.Command, s *settings) bool {
	if !config.InContainer(s.env) || s.file != "" || hasFirstFlags(c) {
		return false
	}
	if _, err := os.Stat(firstFile); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	cfg, _ := s.load() // the caller reports the errors
	return cfg.Authenticates() || cfg.AllowUnauthenticated
}

// hasFirstFlags reports whether a flag for the generated file is set.
func hasFirstFlags(c *cobra.Command) bool {
	return slices.ContainsFunc([]string{"name", "tls-only", "key"}, c.Flags().Changed)
}

// prepare implements `serve --init`: it selects the configuration file, and generates the file if it is missing. The
// parameter asked is true if --init was given. The result reports whether a file was generated.
func (f *firstStart) prepare(c *cobra.Command, s *settings, asked bool) (wrote bool, err error) {
	chosen := hasFirstFlags(c)
	if !asked {
		if chosen {
			return false, Usage("--name, --tls-only and --key need --init", "`myelin serve --help` lists the flags for individual settings")
		}
		return false, nil
	}
	s.file = cmp.Or(s.file, firstFile)
	for _, flag := range s.flags {
		if flag.Name == "data" {
			f.Data = flag.Value
		}
	}
	switch err := f.write(s); {
	case err == nil:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: wrote %s\n", s.file)
		return true, nil
	case !errors.Is(err, fs.ErrExist):
		return false, err
	case chosen:
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: %s exists, so --name, --tls-only and --key have no effect\n", s.file)
	}
	return false, nil
}
