package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

const (
	serviceData  = "/var/lib/myelin"    // the StateDirectory of the unit
	pendingFile  = serviceFile + ".new" // the next configuration, while it is checked
	serviceCache = "myelin-acme"        // in serviceData, for the acme.cache of an adopted broker
)

// serviceSetup implements `myelin init --service`. It validates the new configuration file before it makes any change
// to the service.
type serviceSetup struct {
	p    Process // without settings in its environment, because the service does not get them
	user string  // the user that the systemd unit runs as
}

// setUpService configures the systemd service and restarts it. The parameter from is the path of a stopped broker whose
// configuration and data the service takes over. If that path is empty, a new configuration is generated instead.
func setUpService(ctx context.Context, p Process, first config.First, from string) error {
	s, err := findService(p)
	if err != nil {
		return err
	}
	if from != "" {
		err = s.adopt(ctx, from)
	} else {
		err = s.begin(ctx, first)
	}
	if err != nil {
		return err
	}
	if err := systemctl(ctx, "restart"); err != nil {
		return withHint(fmt.Errorf("the service is set up, but failed to start: %w", err),
			"`sudo journalctl -u myelin` shows the reason, such as another broker using the same ports; then run `sudo systemctl restart "+
				"myelin`, and `sudo myelin ctl open` for a link to the web UI")
	}
	return s.welcome(ctx)
}

// findService locates the systemd service. It fails if there is no service, if the caller is not root, or if the
// configuration differs from the one that the Debian package installs.
func findService(p Process) (serviceSetup, error) {
	keys := p.keys()
	p.Env = slices.DeleteFunc(slices.Clone(p.Env), func(e string) bool {
		return slices.ContainsFunc(keys, func(k config.Key) bool { return strings.HasPrefix(e, k.Env+"=") })
	})
	s := serviceSetup{p: p, user: unitUser(os.DirFS("/"), serviceFile)}
	if s.user == "" {
		return s, Usage("this machine has no myelin service that reads "+serviceFile,
			"install the Debian package, or run `myelin serve --init` in a directory")
	}
	if os.Geteuid() != 0 {
		return s, Usage("only root can set up the service", "run the command with `sudo`")
	}
	if _, err := os.Stat(serviceFile); errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return s, err
	}
	packaged := config.Default(part.Settings(p.Parts)...)
	cfg, err := s.load(serviceFile)
	packaged.Data = serviceData
	packaged.ACME.Cache = cfg.ACME.Cache // not compared, because its default depends on where the file is
	if err != nil || len(config.Changed(cfg, packaged)) > 0 {
		return s, withHint(fmt.Errorf("the service is already set up: %s has custom settings", serviceFile),
			"edit that file, or rename it and repeat the command")
	}
	return s, nil
}

func (s serviceSetup) load(file string) (config.Config, error) {
	return (&settings{file: file, env: s.p.Env, parts: s.p.Parts}).load()
}

// begin sets up the service with a newly generated configuration. Existing data is kept. The TLS keys are not created
// here; the service creates them when it starts.
func (s serviceSetup) begin(ctx context.Context, first config.First) error {
	first.Data = serviceData
	text, err := first.Text(part.Settings(s.p.Parts)...)
	if err != nil {
		return err
	}
	return s.configure(ctx, text, func() error { return nil })
}

// adopt moves the configuration and the data of a stopped broker to the service. The last parameter is the path of that
// broker's folder or configuration file.
func (s serviceSetup) adopt(ctx context.Context, from string) (err error) {
	if fi, err := os.Stat(from); err == nil && fi.IsDir() {
		from = filepath.Join(from, firstFile)
	}
	cfg, err := s.load(from)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	next := config.WithData(string(text), serviceData)
	var cache *os.Root
	if len(cfg.ACME.Domains) > 0 {
		if next, cache, err = adoptCache(next, cfg); err != nil {
			return err
		}
	}
	if cache != nil {
		defer cache.Close() //nolint:errcheck // it was only read
	}
	if sameFile(cfg.Data, serviceData) {
		return s.configure(ctx, next, func() error { return copyCache(ctx, cache) })
	}
	view, err := disk.OpenView(cfg.Data, nil) // its lock keeps that broker from starting
	if _, runs := errors.AsType[*disk.InUseError](err); runs {
		return withHint(fmt.Errorf("the broker in %s is still running", cfg.Data), "stop it and run the command again")
	} else if err != nil {
		return storeHint(err, cfg.Data)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	err = s.configure(ctx, next, func() error {
		if err := s.replaceData(ctx, cfg.Data); err != nil {
			return err
		}
		return copyCache(ctx, cache)
	})
	if err != nil {
		return err
	}
	// Rename the old data directory, or `myelin ctl` in that folder would prefer it to the service.
	old := filepath.Clean(cfg.Data)
	if err := os.Rename(old, old+".moved"); err != nil { // a mounted folder keeps its name
		fmt.Fprintf(s.p.Stdout, "The old data directory was not renamed (%v), so run `myelin ctl` from another directory.\n", err)
	} else {
		old += ".moved"
	}
	fmt.Fprintf(s.p.Stdout, "The service now has that broker's data. You can delete %s.\n", old)
	return nil
}

// adoptCache prepares to move a broker's ACME certificate cache into the service's data directory. The move is needed
// because the service cannot write next to its configuration file.
//
// It returns the configuration text with acme.cache updated, and the old cache folder for the caller to copy. The
// folder is nil if it does not exist, or if it lies in the old data directory, which is copied anyway.
func adoptCache(text string, cfg config.Config) (next string, cache *os.Root, err error) {
	if name, ok := below(cfg.Data, cfg.ACME.Cache); ok {
		next, err = config.WithACMECache(text, filepath.Join(serviceData, name))
		return next, nil, err
	}
	// Root copies nothing from outside the broker's folder, wherever a setting or a link points.
	const hint = "move that directory to myelin-acme next to the file, remove `cache` from the acme section, and try again"
	dir := filepath.Dir(cfg.Source.File)
	name, ok := below(dir, cfg.ACME.Cache)
	if !ok {
		return "", nil, withHint(fmt.Errorf("acme.cache: %s is outside the broker's directory", cfg.ACME.Cache), hint)
	}
	if next, err = config.WithACMECache(text, filepath.Join(serviceData, serviceCache)); err != nil {
		return "", nil, err
	}
	folder, err := os.OpenRoot(dir)
	if err != nil {
		return "", nil, err
	}
	defer folder.Close() //nolint:errcheck // it was only read
	if cache, err = folder.OpenRoot(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", nil, withHint(fmt.Errorf("acme.cache: %w", err), hint)
	}
	return next, cache, nil
}

// copyCache stops the service, and gives it a copy of the certificates from ACME. cache may be nil.
func copyCache(ctx context.Context, cache *os.Root) error {
	if cache == nil {
		return nil
	}
	if err := systemctl(ctx, "stop"); err != nil {
		return err
	}
	if err := disk.AddFolder(ctx, serviceData, serviceCache, cache); err != nil {
		return withHint(fmt.Errorf("copy acme.cache to %s: %w", serviceData, err), "the service is stopped; run the command again")
	}
	return nil
}

// configure installs text as the service's configuration. It checks that the service can use the text, calls prepare,
// and then replaces the configuration file. Any error stops it. The file is replaced last so that an interrupted
// command can be run again.
func (s serviceSetup) configure(ctx context.Context, text string, prepare func() error) error {
	err := atomicfile.Replace(pendingFile, func(f *os.File) error {
		_, err := f.WriteString(text)
		return errors.Join(err, f.Chmod(0o644)) // its folder is private
	})
	if err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	defer os.Remove(pendingFile) //nolint:errcheck // it has been renamed if all went well
	check := s.p
	check.Args = []string{"config", "check", "--config", pendingFile, "--user", s.user}
	check.Stdout = io.Discard
	if code := check.run(ctx); code != 0 {
		return withHint(errors.New("the service cannot use this configuration, so nothing was changed"),
			"copy the files it refers to to "+filepath.Dir(serviceFile)+", let the user "+s.user+" read them, and repeat the command")
	}
	if err := prepare(); err != nil {
		return err
	}
	if err := os.Rename(pendingFile, serviceFile); err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	if err := atomicfile.SyncDir(filepath.Dir(serviceFile)); err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	fmt.Fprintf(s.p.Stdout, "Wrote %s.\n", serviceFile)
	return nil
}

// replaceData stops the service, and gives it a copy of a data directory.
func (s serviceSetup) replaceData(ctx context.Context, from string) error {
	if err := systemctl(ctx, "stop"); err != nil {
		return err
	}
	kept, err := disk.Replace(ctx, serviceData, from)
	if err != nil {
		return withHint(fmt.Errorf("copy %s to %s: %w", from, serviceData, err), "the service is stopped; run the command again")
	}
	fmt.Fprintf(s.p.Stdout, "The service's previous data is in %s.\n", kept)
	return nil
}

// welcome prints the getting-started message for the service that has just started. It is the same message as for
// `serve --init`.
func (s serviceSetup) welcome(ctx context.Context) error {
	cfg, err := s.load(serviceFile)
	if err != nil {
		return err
	}
	var addresses []string
	for _, l := range cfg.Listeners {
		addresses = append(addresses, l.URL)
	}
	certificate, err := pageCertificate(ctx, cfg)
	text := daemon.Welcome(cfg, addresses, certificate)
	if err != nil {
		text += fmt.Sprintf("\nCannot read the web UI's certificate: %v. `sudo journalctl -u myelin` may show the reason.\n", err)
	}
	link, err := ask[api.LoginLink](ctx, api.Local(cfg.Data), "open", nil)
	if err != nil {
		text += fmt.Sprintf("\nNo web UI link is available: %v.\n\n", err)
	} else {
		text += daemon.LinkText(link.URL)
	}
	_, err = io.WriteString(s.p.Stdout, text+"Run `myelin ctl` with `sudo`, as in `sudo myelin ctl user add lamp --kind tasmota`.\n")
	return err
}

// pageCertificate connects to the broker's web page and returns its TLS certificate. It returns nil unless the page
// uses a certificate from the broker's own authority.
func pageCertificate(ctx context.Context, cfg config.Config) (*x509.Certificate, error) {
	if _, _, err := net.SplitHostPort(cfg.HTTP.Listen); err != nil || !cfg.HTTP.Authority {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// The connection only reads the certificate, and sends nothing.
	c, err := (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, "tcp", cfg.HTTP.Listen)
	if err != nil {
		return nil, err
	}
	defer c.Close() //nolint:errcheck // nothing was sent
	return c.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// systemctl runs `systemctl COMMAND myelin.service` and waits for it to finish.
func systemctl(ctx context.Context, command string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", command, "myelin.service").CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s myelin: %w: %s", command, err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}

// hasService reports whether the Debian package is installed. A permission error counts as yes, because ordinary users
// cannot read the package's configuration folder.
func hasService() bool {
	_, err := os.Stat(serviceFile)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// below returns path relative to dir, and reports whether path lies inside dir.
func below(dir, path string) (name string, ok bool) {
	dir, errDir := filepath.Abs(dir)
	path, errPath := filepath.Abs(path)
	name, err := filepath.Rel(dir, path)
	return name, errors.Join(errDir, errPath, err) == nil && filepath.IsLocal(name)
}
