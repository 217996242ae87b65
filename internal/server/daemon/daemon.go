// Package daemon runs the broker as a service: it translates the configuration for the broker, and starts and stops
// everything that runs beside it: the HTTP server, the certificates, the reload at SIGHUP, and the services of the
// parts in Process.Parts. It knows no part by name.
//
// Start with Serve. Its services start in the order of daemon.services, and stop in reverse.
package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/user"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/loglimit"
	"github.com/myelin-mqtt/myelin/internal/base/neterror"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
)

// Process holds what the daemon needs from its process.
type Process struct {
	Env             []string // NAME=value
	Stderr          io.Writer
	Signals         <-chan os.Signal // see HangUps
	Version, Commit string
	Parts           []part.Part
	// LoginLink, if not nil, receives a one-time login link to the web page once the broker listens.
	LoginLink io.Writer
	// Welcome prints the broker's addresses and the fingerprint of its certificate before the login link.
	Welcome bool
	// QuietStart suppresses routine log lines on Stderr during startup, so that the welcome text is easy to see.
	QuietStart bool
	// First says that the configuration file was generated during this startup.
	First bool
	// Unread names a configuration file that was found but not used, because the user did not specify it.
	Unread string
}

// service is something that the daemon starts once.
type service struct {
	name  string // logged if the service does not stop in time
	start func() (stop func(), err error)
}

// Serve runs the broker and its services until ctx ends. If they have not stopped a few seconds after the grace time,
// it returns ErrUnfinished, and the caller must end the process. A SIGHUP during the start is handled once the
// listeners are open.
func Serve(ctx context.Context, p Process, c config.Config, load func() (config.Config, error)) error {
	run, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s := &stopping{fail: fail}
	err := s.within(run, c, func() error { return serve(run, p, c, load, s) })
	switch cause := context.Cause(run); {
	case cause != nil && ctx.Err() == nil:
		return cause
	case cause != nil && errors.Is(err, context.Canceled): // while a node was waiting for its cluster
		return nil
	}
	return err
}

func serve(ctx context.Context, p Process, c config.Config, load func() (config.Config, error), stops *stopping) error {
	ready, undo := tuneGC(p.Env, c.Node != "")
	defer undo()
	out, level, file, err := startLog(c.Log, p.Stderr)
	if err != nil {
		return err
	}
	defer file.close()
	defer out.Close()
	// A node may wait for its cluster, and its log says for what.
	if p.QuietStart && file == nil && level.Level() == slog.LevelInfo && c.Node == "" {
		level.Set(slog.LevelWarn)
	}
	log := out.Logger
	stops.log.Store(log)
	log.Info("starting", "version", p.Version, "commit", p.Commit)
	if p.Unread != "" {
		log.Warn("the configuration file in this folder is not used", "file", p.Unread,
			"hint", "to use it, start the broker with `myelin serve --config "+p.Unread+"`")
	}
	if err := Check(c, p.Parts, p.Env, io.Discard); err != nil {
		return err
	}
	if err := checkRecord(c); err != nil {
		return err
	}
	defer limitMemory(c, p.Env, os.DirFS("/"))()
	warnBrokerOfSystem(log, c, p.Env, os.DirFS("/"))

	d := &daemon{
		Host:  part.Host{Log: log, Env: p.Env, Version: p.Version, First: p.First, Started: c, Fail: stops.fail},
		parts: p.Parts, logFile: file, level: level, load: load, signals: p.Signals,
		manager: systemd.Open(config.Getenv(p.Env), os.Getpid()),
		stops:   stops, linkTo: p.LoginLink, lostLines: out.queue.lost.Load, welcomes: p.Welcome,
	}
	d.Current.Store(&c)
	d.reloads.requests = make(chan func(context.Context))
	d.reloads.succeeded(time.Now())
	if c.Durability != "memory" {
		defer control.ReturnToOwner(c.Data, time.Now())
	}
	var running []func()
	defer func() {
		for _, stop := range slices.Backward(running) {
			stop()
		}
	}()
	d.newServices()
	for _, s := range d.services(ctx, ready) {
		stop, err := s.start()
		if err != nil {
			return err
		}
		running = append(running, stops.part(s.name, stop))
	}
	d.serving = true
	serving, release := d.afterClosing(ctx)
	defer release()
	if err := d.Broker.Serve(serving); err != nil {
		return ListenHint(err, "--listen")
	}
	loglimit.Close(log) // log the counts of omitted lines before the last line
	log.Info("stopped")
	return nil
}

// services returns all services in the order in which they start. ready is called once the data is loaded, to tune the
// garbage collector.
func (d *daemon) services(ctx context.Context, ready func()) []service {
	return slices.Concat([]service{
		{"the certificates", d.openCerts},
		{"the authentication", d.openAuthentication},
		{"the broker", func() (func(), error) { return d.openBroker(ctx) }},
		{"the files beside the store", d.verifySideFiles},
		{"the authority", func() (func(), error) { return d.runAuthority(ctx) }},
		{"the watcher of addresses", func() (func(), error) { return background.Start(ctx, d.watchAddresses), nil }},
	}, d.ofParts(ctx, func(s part.Service) starter { return s.Subscribe }),
		d.ofParts(ctx, func(s part.Service) starter { return s.Start }), []service{
			{"the garbage collector", func() (func(), error) { ready(); return manageHeap(d.Env, d.Started.Node != ""), nil }},
			{"the profiling server", d.servePprof},
			{"the HTTP server", func() (func(), error) { return d.openWeb(ctx) }},
			{"ACME", d.runACME},
			{"the certificate watcher", d.watchCerts},
		}, d.ofParts(ctx, func(s part.Service) starter { return s.Run }), []service{
			{"a reload", func() (func(), error) { return func() { d.stopReloads() }, nil }}, // it starts when the listeners are open
			{"the watcher of authentication files", d.watchAuthentication},
			{"the watcher of the store", func() (func(), error) {
				return background.Start(ctx, func(ctx context.Context) { exitOnFailure(ctx, d.Log, d.Broker.Healthy, d.Fail) }), nil
			}},
			{"systemd", func() (func(), error) { return d.notifySystemd(ctx), nil }},
		})
}

// openBroker opens the data directory and the broker, which does not listen yet.
func (d *daemon) openBroker(ctx context.Context) (stop func(), err error) {
	c := d.Started
	if err := openData(&d.Host); err != nil {
		return nil, err
	}
	if err := d.openRules(c); err != nil {
		return nil, err
	}
	o := d.options(c)
	privileged.OptionsOf(&o).UseCatalog = d.useCatalog
	o.ReservedFiles = reservedFiles(c, transport.MaxFiles())
	if err := takeSockets(o.Listeners, c, d.Env); err != nil {
		return nil, err
	}
	d.sockets = socketAddresses(o.Listeners)
	if err := d.checkSockets(c); err != nil {
		return nil, err
	}
	d.stopReloads = func() {}
	o.Events.Connected = func(c *broker.Client, _ bool) { acl.Connected(c) }
	o.Events.Started = func() {
		d.notify("READY=1", d.status())
		d.printLoginLink()
		d.level.Set(Levels()[c.Log.Level]) // ends a quiet start
		d.stopReloads = d.followReloads(ctx)
	}
	closed, err := d.newBroker(ctx, o)
	if err != nil {
		return nil, DataHint(err, c.Data)
	}
	d.recordSafeguards(c)
	warnFewFiles(d.Broker, c, d.Log)
	d.warnOfRetainLimits(c)
	d.warnOfQuotaRoles(c)
	return func() {
		if !d.serving { // else it has ended with ctx
			d.Broker.Close()
		}
		closed()
	}, nil
}

// startLog opens the log. The file is nil if it goes to stderr.
func startLog(c config.Log, stderr io.Writer) (*Log, *slog.LevelVar, *logFile, error) {
	w, file, err := openLog(c.File, stderr)
	if err != nil {
		return nil, nil, nil, err
	}
	level := new(slog.LevelVar)
	level.Set(Levels()[c.Level])
	return NewLog(w, c.Format, level), level, file, nil
}

// NewLogger returns a logger that omits repeated lines. Close it with loglimit.Close.
func NewLogger(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	return slog.New(loglimit.New(newHandler(w, format, level)))
}

func newHandler(w io.Writer, format string, level slog.Leveler) slog.Handler {
	o := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.NewJSONHandler(phrase.Escaping(w), o)
	}
	return slog.NewTextHandler(w, o)
}

// Levels returns the log levels by name.
func Levels() map[string]slog.Level {
	return map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}
}

// daemon holds a running broker, and the state that is needed to reload its configuration.
type daemon struct {
	part.Host
	parts     []part.Part // each has one of Host.Services
	earlyWeb  *api.Server // has the HTTP listeners while a part waits for the broker, or is nil
	logFile   *logFile    // nil: it goes to standard error
	lostLines func() uint64
	level     *slog.LevelVar
	load      func() (config.Config, error)
	manager   *systemd.Manager // nil: none
	signals   <-chan os.Signal
	sockets   map[string]net.Addr // see socketAddresses
	// stopReloads stops the goroutine that reloads on SIGHUP.
	stopReloads func()
	serving     bool
	// linkTo gets a link to the web page; nil: the user has not requested one.
	linkTo           io.Writer
	welcomes         bool // see Process.Welcome
	certs            []listenerCerts
	certsMu          sync.Mutex   // held to replace certs, see currentCerts
	web              *certs.Set   // of the HTTP server; nil: no TLS
	issuer           certs.Issuer // nil: there is none
	stops            *stopping
	rulesFile        follow.File // used by the goroutine that reloads
	loggedRulesFault string      // the last error of that file that was logged; likewise
	reloads          reloads
	warnNoNote       sync.Once // logs the first file whose checksum cannot be stored
}

func (d *daemon) options(c config.Config) broker.Options {
	o := options(c)
	o.Logger = d.Log
	r := retainLimits(d.Started, os.DirFS("/"))
	o.Retain.MaxBytes = r.MaxBytes
	o.Retain.MaxMessages = r.MaxMessages
	if !d.Authenticator.AllowsEveryone() {
		o.Authenticator = d.Authenticator
	}
	if hasAccessRules(c) {
		o.Authorizer = d.Rules
	}
	o.Version = "myelin version " + d.Version
	addCertificates(o.Listeners, c, d.certs)
	return o
}

// ListenHint adds a hint to a listener's error.
func ListenHint(err error, flag string) error {
	hint := ""
	var dns *net.DNSError
	var noUser user.UnknownUserError
	var noGroup user.UnknownGroupError
	switch {
	case errors.As(err, &noUser), errors.As(err, &noGroup):
		hint = "set socket.owner to a local user or group: `user`, `user:group` or `:group`, or their numeric IDs"
	case neterror.Is(err, syscall.EADDRINUSE):
		hint = "another program is listening on this address; stop it, or choose another address with " + flag
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		hint = "this user may not listen on this address; ports below 1024 need root or the capability CAP_NET_BIND_SERVICE"
	case neterror.Is(err, syscall.EADDRNOTAVAIL):
		hint = "this machine has no such address; `tcp://:1883` listens on all its addresses"
	case errors.Is(err, syscall.ENOENT):
		hint = "create the socket's directory first"
	case errors.As(err, &dns):
		hint = "check the host name, or use an IP address"
	}
	if hint == "" {
		return err
	}
	return fault.WithHint(err, hint)
}
