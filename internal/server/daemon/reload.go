package daemon

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
)

// HangUps returns the SIGHUPs that the process receives from now on. They are caught until the process ends: an
// uncaught one would kill it while it starts or stops. Further ones are dropped while one waits. SIGPIPE is caught
// too, so that the process outlives the reader of its log.
func HangUps() <-chan os.Signal {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // child processes would inherit signal.Ignore
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}

// reloadOnSignal reloads the configuration, and notifies systemd.
func (d *daemon) reloadOnSignal(ctx context.Context) {
	if ctx.Err() != nil {
		d.log.Info("configuration not reloaded: the program is stopping")
		return
	}
	if err := d.logFile.reopen(); err != nil {
		d.log.Error("cannot reopen the log file, using the old one", "err", err)
	}
	d.notify(systemd.Reloading()...)
	d.reload()
	if ctx.Err() == nil { // else systemd knows that the program stops
		d.notify("READY=1", d.status())
	}
}

// update is a configuration whose files were all read and checked, ready to take effect.
type update struct {
	next          config.Config
	authenticator *auth.Prepared
	listeners     []broker.Listener
	certs         func()          // puts the listeners' certificates into effect
	rules         func()          // puts the access rules into effect
	monitor       *monitor.Config // nil: the monitor stays as it is
	fixed         []string        // after commit: the broker's options that need a restart
}

// reload reads the configuration again, with the files that it names. All of it takes effect, or nothing.
func (d *daemon) reload() {
	next, err := d.load()
	if err != nil {
		d.reject(err, false)
		return
	}
	u, err := d.prepare(next)
	if err == nil {
		err = ListenHint(d.broker.SetListeners(u.listeners, func() { d.commit(u) }), "`listeners`")
	}
	if err != nil {
		d.reject(err, d.authenticator.AllowsEveryone() && usesMethod(next, auth.Names()...))
		return
	}
	d.reloadForwards(next)
	d.report(u)
}

// prepare reads and checks everything, as the start and `myelin config check` do. Nothing changes.
func (d *daemon) prepare(next config.Config) (u *update, err error) {
	if err := d.checkChange(next); err != nil {
		return nil, err
	}
	if err := Check(next, d.env, io.Discard); err != nil {
		return nil, err
	}
	// What follows fails only if a file has changed since the check.
	u = &update{next: next}
	var faults [4]error
	var o auth.Options
	if o, faults[0] = authOptions(next); faults[0] == nil {
		u.authenticator, faults[0] = d.authenticator.Prepare(o)
	}
	var sets []listenerCerts
	if sets, u.certs, faults[1] = d.prepareCerts(next); faults[1] == nil {
		u.listeners = options(next).Listeners
		addCertificates(u.listeners, next, sets)
	}
	u.rules, faults[2] = d.readRules(next)
	if file := d.started.Monitor.Config; file != "" && file == next.Monitor.Config {
		u.monitor, faults[3] = d.monitoring.Read()
	}
	return u, errors.Join(faults[:]...)
}

// checkChange refuses a configuration that cannot replace the one in effect, although a start might accept it.
func (d *daemon) checkChange(next config.Config) error {
	now := d.current.Load()
	if faults := emptyFile(next); faults != nil && now.Source.EmptyFile == "" {
		return faults
	}
	const restart = "restart the broker to apply this configuration"
	if next.Identity != d.started.Identity { // it decides who may connect, so it cannot wait while the rest changes
		return fault.New("section identity has changed", restart)
	}
	for _, l := range next.Listeners {
		has := func(x config.Listener) bool { return x.URL == l.URL && x.Systemd == l.Systemd }
		known := slices.ContainsFunc(now.Listeners, func(x config.Listener) bool { return x.URL == l.URL })
		switch {
		case (known || l.Systemd != "") && !slices.ContainsFunc(now.Listeners, has):
			return fault.New("listener "+l.URL+": systemd passes its sockets only at the start", restart)
		case issued(l) && d.issuer == nil && next.TLS.Authority:
			return fault.New("listener "+l.URL+": tls.authority was off before", restart)
		case issued(l) && d.issuer == nil:
			return fault.New("listener "+l.URL+": ACME was not running before", restart)
		}
	}
	for _, x := range [][3]string{
		{"http.listen", d.started.HTTP.Listen, next.HTTP.Listen},
		{"pprof", d.started.Pprof, next.Pprof},
		{"cluster.listen", d.started.Cluster.Listen, next.Cluster.Listen},
	} {
		if key, open := x[0], x[1]; open != x[2] && open != "" && open != "off" {
			return fault.New(key+": the socket for "+open+" would stay open", restart)
		}
	}
	sameURL := func(a, b config.Listener) bool { return a.URL == b.URL }
	if m := d.started.Monitor; m.Self && m.Config == "" && !slices.EqualFunc(now.Listeners, next.Listeners, sameURL) {
		return fault.New("listeners: monitor.self probes the listeners of the start, and they have changed", restart)
	}
	return nil
}

// commit puts a configuration into effect. Nothing in it can fail, and no client is admitted meanwhile.
func (d *daemon) commit(u *update) {
	u.certs()
	if d.web != nil {
		_ = d.web.Reload() // it logs its own errors; other file names need a restart
	}
	u.rules()
	u.authenticator.Commit()
	var err error
	if _, u.fixed, err = d.broker.Reload(d.options(u.next)); err != nil { // Check has validated them
		d.log.Error("the broker refuses its new options", "err", err)
	}
	d.broker.Reauthorize()
	d.level.Set(Levels()[u.next.Log.Level])
	if u.monitor != nil {
		d.monitoring.replace(u.monitor)
	}
}

// report records and logs a configuration that has taken effect.
func (d *daemon) report(u *update) {
	d.warnOfOpenListeners(u.next)
	live, later := []string{"bridges", "sinks"}, []string{}
	for _, k := range config.Keys() {
		if k.NeedsRestart || k.Name == "shared.strategy" && slices.Contains(u.fixed, "shared") { // fixed only in a cluster
			later = append(later, k.Name)
		} else {
			live = append(live, k.Name)
		}
	}
	d.log.Info("configuration reloaded",
		"changed", intersect(live, config.Changed(*d.current.Load(), u.next)),
		"needs_restart", intersect(later, config.Changed(d.started, u.next)))
	d.current.Store(&u.next)
	d.stops.grace.Store(int64(u.next.Broker.ShutdownGrace))
	d.reloads.succeeded(time.Now())
}

// reject logs why the configuration stays as it was. Files that are watched on their own are still read: a deleted user
// is disconnected despite other errors. open: the rejected configuration requires authentication, and the one in effect
// does not.
func (d *daemon) reject(err error, open bool) {
	all := fault.Of(err)
	for _, f := range fault.Of(d.refresh()) {
		if !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	first := []any{"err", all[0].String(), "hint", all[0].Hint, "more", len(all) - 1}
	if open {
		first = append(first, "warning", "clients still connect without authentication")
	}
	d.log.Error("configuration not reloaded", first...)
	for _, f := range all[1:] {
		d.log.Error("another error in the configuration", "err", f.String(), "hint", f.Hint)
	}
	d.reloads.refused(time.Now(), all)
}

// refresh reads the files of the configuration in effect again, each on its own. One with an error changes nothing.
func (d *daemon) refresh() error {
	faults := []error{d.authenticator.Reload(), d.refreshCerts()}
	d.broker.RevalidateClients()
	if d.rulesFile.Differs() {
		take, err := d.readRules(*d.current.Load())
		if err == nil {
			take()
			d.broker.Reauthorize()
		} else {
			d.loggedRulesFault = err.Error()
		}
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}

// intersect returns the names that are in both lists, in the order of b.
func intersect(a, b []string) []string {
	names := []string{}
	for _, n := range b {
		if slices.Contains(a, n) {
			names = append(names, n)
		}
	}
	return names
}

// reloads records the results of reloads.
type reloads struct {
	mu     sync.Mutex
	now    reloadState
	failed uint64
}

// reloadState describes the configuration in effect and the last attempt to replace it.
type reloadState struct {
	since  time.Time    // when it took effect
	tried  time.Time    // when a reload was last rejected; zero: not since then
	faults fault.Faults // of that
}

func (r *reloads) succeeded(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = reloadState{since: now}
}

func (r *reloads) refused(now time.Time, why fault.Faults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now.tried, r.now.faults = now, why
	r.failed++
}

// state returns the last state, and how many reloads have failed since the start.
func (r *reloads) state() (now reloadState, failed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now, r.failed
}
