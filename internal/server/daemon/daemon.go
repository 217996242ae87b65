// Package daemon runs the broker as a service: it translates the configuration for the broker, and starts and stops
// everything that runs beside it, such as the HTTP server, the monitor, the certificates and the reload at SIGHUP. It
// also runs a standalone monitor, for `myelin monitor`.
//
// Start with Serve. Its services start in the order of the list in it, and stop in reverse.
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
	"sync/atomic"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/loglimit"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/observe/trends"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/cluster"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
)

// Process holds what the daemon needs from its process.
type Process struct {
	Env             []string // NAME=value
	Stderr          io.Writer
	Signals         <-chan os.Signal // see HangUps
	Version, Commit string
	// LoginLink, if not nil, receives a one-time login link to the web page once the broker listens.
	LoginLink io.Writer
	// Welcome puts the addresses and the fingerprint of the certificate before that link.
	Welcome bool
	// Unread is a configuration file that the user may have meant, but has not named.
	Unread string
}

// service is a part of the daemon that is started once.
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
	case cause != nil && errors.Is(err, context.Canceled): // while a node was waiting for the others
		return nil
	}
	return err
}

func serve(ctx context.Context, p Process, c config.Config, load func() (config.Config, error), stops *stopping) error {
	ready, undo := tuneGC(p.Env, c.Cluster.Listen != "")
	defer undo()
	out, level, file, err := startLog(c.Log, p.Stderr)
	if err != nil {
		return err
	}
	defer file.close()
	defer out.Close()
	log := out.Logger
	stops.log.Store(log)
	log.Info("starting", "version", p.Version, "commit", p.Commit)
	if p.Unread != "" {
		log.Warn("the configuration file in this folder is not used", "file", p.Unread,
			"hint", "to use it, start the broker with `myelin serve --config "+p.Unread+"`")
	}
	if err := Check(c, p.Env, io.Discard); err != nil {
		return err
	}
	defer limitMemory(c, p.Env, os.DirFS("/"))()

	d := &daemon{
		log: log, logFile: file, level: level, load: load, env: p.Env, signals: p.Signals, started: c, version: p.Version,
		manager: systemd.Open(config.Getenv(p.Env), os.Getpid()), stops: stops, linkTo: p.LoginLink, lostLines: out.queue.lost.Load,
		welcomes: p.Welcome,
	}
	d.current.Store(&c)
	d.reloads.succeeded(time.Now())
	var running []func()
	defer func() {
		for _, stop := range slices.Backward(running) {
			stop()
		}
	}()
	for _, s := range []service{
		{"the certificates", d.openCerts},
		{"the authentication", d.openAuthentication},
		{"the broker", func() (func(), error) { return d.openBroker(ctx) }},
		{"the files beside the store", d.verifySideFiles},
		{"the stored users", d.followAccounts},
		{"the authority", func() (func(), error) { return d.runAuthority(ctx) }},
		{"the history", d.openHistory},
		{"the forwards", func() (func(), error) { return d.openForwards(ctx) }},
		{"the garbage collector", func() (func(), error) { ready(); return keepTidy(p.Env), nil }},
		{"the profiling server", d.servePprof},
		{"the figures for charts", d.keepTrends},
		{"the HTTP server", func() (func(), error) { return d.openWeb(ctx) }},
		{"the spans for the collector", func() (func(), error) { return d.exportSpans(), nil }},
		{"ACME", d.runACME},
		{"the certificate watcher", d.watchCerts},
		{"the monitor", func() (func(), error) { return d.startMonitor(ctx, c, p.Env) }},
		{"a reload", func() (func(), error) { return func() { d.following() }, nil }}, // it starts when the listeners are open
		{"the watcher of authentication files", d.watchAuthentication},
		{"systemd", func() (func(), error) { return d.notifySystemd(ctx), nil }},
	} {
		stop, err := s.start()
		if err != nil {
			return err
		}
		running = append(running, stops.part(s.name, stop))
	}
	d.serving = true
	serving, release := d.afterLedger(ctx)
	defer release()
	if err := d.broker.Serve(serving); err != nil {
		return ListenHint(err, "--listen")
	}
	loglimit.Close(log) // log the counts of omitted lines before the last line
	log.Info("stopped")
	return nil
}

// openBroker opens the data directory and the broker, which does not listen yet.
func (d *daemon) openBroker(ctx context.Context) (stop func(), err error) {
	c := d.started
	if err := openData(c, d.log); err != nil {
		return nil, err
	}
	if err := d.openRules(c); err != nil {
		return nil, err
	}
	d.newHistory()
	o := d.options(c)
	o.UseCatalog, o.Events.Dropped = d.useCatalog, d.countGap
	o.ReservedFiles = reservedFiles(c, broker.DescriptorLimit())
	if err := takeSockets(o.Listeners, c, d.env); err != nil {
		return nil, err
	}
	if d.identities != nil {
		o.Events.Connected = func(c *broker.Client, _ bool) { d.accounts.Connected(c, time.Now()) }
	}
	d.following = func() {}
	o.Events.Started = func() {
		d.notify("READY=1", d.status())
		d.printLoginLink()
		d.following = onSignal(d.signals, func() { d.reloadOnSignal(ctx) }, d.followRules)
	}
	leaveCluster := func() {}
	if c.Cluster.Listen == "" {
		d.broker, err = broker.New(o)
	} else {
		leaveCluster, err = d.openNode(ctx, o)
	}
	if err != nil {
		return nil, DataHint(err, c.Data)
	}
	warnFewFiles(d.broker, c, d.log)
	return func() {
		if !d.serving { // else it has ended with ctx
			d.broker.Close()
		}
		leaveCluster()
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

// daemon is a running broker and what a reload needs.
type daemon struct {
	broker        *broker.Broker
	node          *cluster.Node // nil: the broker runs alone
	comparison    cluster.Comparison
	waitingWeb    *api.Server // has the HTTP listeners of a node; likewise
	values        sink.Values
	forwards      *forward.Set
	checkForward  func(ctx context.Context, name string) error // for the monitor
	leaf          *bridge.Link                                 // nil: the broker is not a leaf
	authenticator *auth.Authenticator
	catalog       store.Catalog   // nil: the store has none
	identities    *identity.Table // nil unless section identity is enabled, like accounts
	accounts      *accounts.Service
	watchlist     *accounts.Watchlist // nil: there is no catalog
	log           *slog.Logger
	logFile       *logFile // nil: it goes to standard error
	lostLines     func() uint64
	lostSpans     atomic.Uint64
	level         *slog.LevelVar
	load          func() (config.Config, error)
	env           []string // NAME=value
	version       string
	manager       *systemd.Manager // nil: none
	signals       <-chan os.Signal
	// following stops the goroutine that reloads on SIGHUP.
	following func()
	serving   bool
	trends    *trends.Keeper
	history   *history.Store // nil: there is no data directory
	// closeLedger makes the history save its ledger for the last time.
	closeLedger func()
	// loginLink creates a link to the web page, and linkTo gets it; nil: the user has not requested one.
	loginLink        func() string
	linkTo           io.Writer
	welcomes         bool // see Process.Welcome
	certs            []listenerCerts
	web              *certs.Set   // of the HTTP server; nil: no TLS
	issuer           certs.Issuer // nil: there is none
	rules            *acl.Authorizer
	stops            *stopping
	rulesFile        follow.File // used by the goroutine that reloads
	loggedRulesFault string      // the last error of that file that was logged; likewise
	reloads          reloads

	started config.Config                 // the configuration at the start
	current atomic.Pointer[config.Config] // the configuration that was loaded last

	monitoring Monitor // the monitor inside the broker, if configured
}

func (d *daemon) options(c config.Config) broker.Options {
	o := options(c)
	o.Logger = d.log
	if !d.authenticator.AllowsEveryone() {
		o.Authenticator = d.authenticator
	}
	if hasAccessRules(c) {
		o.Authorizer = d.rules
	}
	o.Version = "myelin version " + d.version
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
		hint = "write a user or group of this machine as socket.owner: `user`, `user:group` or `:group`, or their numbers"
	case errors.Is(err, syscall.EADDRINUSE):
		hint = "another program listens there; stop it, or choose another address with " + flag
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		hint = "this user may not listen there; ports below 1024 need root or the capability CAP_NET_BIND_SERVICE"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = "this machine has no such address; `tcp://:1883` listens on all its addresses"
	case errors.Is(err, syscall.ENOENT):
		hint = "make the socket's directory first"
	case errors.As(err, &dns):
		hint = "check the host's name, or give its address"
	}
	if hint == "" {
		return err
	}
	return fault.WithHint(err, hint)
}
