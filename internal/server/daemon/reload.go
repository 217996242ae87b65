package daemon

import (
	"cmp"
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
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
)

// HangUps returns a channel that receives SIGHUP. The signal stays caught until the process ends, because it would
// otherwise kill the process during startup or shutdown. Further signals are dropped while one is pending. HangUps also
// catches SIGPIPE, so that the process survives if the reader of its log exits.
func HangUps() <-chan os.Signal {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // child processes would inherit signal.Ignore
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}

// followReloads starts the one goroutine that performs all reloads: on a signal, on an API request, and when the file
// of access rules changes.
func (d *daemon) followReloads(ctx context.Context) (stop func()) {
	return background.Start(context.Background(), func(following context.Context) {
		t := time.NewTimer(clock.Aligned(checkRulesEvery))
		defer t.Stop()
		for {
			select {
			case <-d.signals:
				_, _ = d.reloadAndNotify(ctx) // the log has the result
			case request := <-d.reloads.requests:
				request(ctx)
			case <-t.C:
				t.Reset(clock.Aligned(checkRulesEvery))
				d.followRules()
			case <-following.Done():
				return
			}
		}
	})
}

// reloadOnRequest reloads the configuration for an API request. During startup it waits until the listeners are open.
func (d *daemon) reloadOnRequest(ctx context.Context) (result api.Reloaded, err error) {
	done := make(chan struct{})
	request := func(running context.Context) {
		defer close(done)
		result, err = d.reloadAndNotify(running)
	}
	select {
	case d.reloads.requests <- request:
		<-done
		return result, err
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

// reloadAndNotify reopens the log, reloads the configuration, and notifies systemd.
func (d *daemon) reloadAndNotify(ctx context.Context) (api.Reloaded, error) {
	if ctx.Err() != nil {
		d.Log.Info("configuration not reloaded: the program is stopping")
		return api.Reloaded{}, broker.ErrClosed
	}
	if err := d.logFile.reopen(); err != nil {
		d.Log.Error("cannot reopen the log file, using the old one", "err", err)
	}
	d.notify(systemd.Reloading()...)
	result, err := d.reload()
	if ctx.Err() == nil { // else systemd knows that the program stops
		d.notify("READY=1", d.status())
	}
	return result, err
}

// update is a configuration whose files were all read and checked, ready to take effect.
type update struct {
	next          config.Config
	authenticator *auth.Prepared
	listeners     []broker.Listener
	certs         func()   // puts the listeners' certificates into effect
	rules         func()   // puts the access rules into effect
	parts         []func() // put the files of the parts into effect
	fixed         []string // after commit: the broker's options that need a restart
}

// reload reads the configuration again, with the files that it names. All of it takes effect, or nothing.
func (d *daemon) reload() (api.Reloaded, error) {
	next, err := d.load()
	if err != nil {
		return api.Reloaded{}, d.reject(err, false)
	}
	u, err := d.prepare(next)
	if err == nil {
		err = ListenHint(d.Broker.SetListeners(u.listeners, func() { d.commit(u) }), "`listeners`")
	}
	if err != nil {
		return api.Reloaded{}, d.reject(err, d.Authenticator.AllowsEveryone() && next.UsesMethod(auth.Names()...))
	}
	for _, s := range d.Services {
		if s.Reloaded != nil {
			s.Reloaded(next)
		}
	}
	return d.report(u), nil
}

// prepare reads and validates a new configuration and its files, without applying anything.
func (d *daemon) prepare(next config.Config) (u *update, err error) {
	if err := d.checkChange(next); err != nil {
		return nil, err
	}
	if err := Check(next, d.parts, d.Env, io.Discard); err != nil {
		return nil, err
	}
	running := safeguardsOf(*d.Current.Load()) // a broker without a data directory has no record
	if err := cmp.Or(checkKept(running, next, "the broker"), checkRecord(next), d.checkSockets(next)); err != nil {
		return nil, err
	}
	// What follows fails only if a file has changed since the check.
	u = &update{next: next}
	faults := make([]error, 3)
	var o auth.Options
	if o, faults[0] = authOptions(next); faults[0] == nil {
		u.authenticator, faults[0] = d.Authenticator.Prepare(o)
	}
	var sets []listenerCerts
	if sets, u.certs, faults[1] = d.prepareCerts(next); faults[1] == nil {
		u.listeners = options(next).Listeners
		addCertificates(u.listeners, next, sets)
	}
	u.rules, faults[2] = d.readRules(next)
	for _, s := range d.Services {
		if s.Prepare != nil {
			commit, err := s.Prepare(next)
			u.parts = append(u.parts, commit)
			faults = append(faults, err)
		}
	}
	return u, errors.Join(faults...)
}

// checkChange returns an error if next cannot be applied by a reload, even though it may be valid after a restart.
func (d *daemon) checkChange(next config.Config) error {
	now := d.Current.Load()
	if faults := emptyFile(next); faults != nil && now.Source.EmptyFile == "" {
		return faults
	}
	const restart = part.RestartHint
	for _, l := range next.Listeners {
		has := func(x config.Listener) bool { return x.URL == l.URL && x.Systemd == l.Systemd }
		known := slices.ContainsFunc(now.Listeners, func(x config.Listener) bool { return x.URL == l.URL })
		switch {
		case (known || l.Systemd != "") && !slices.ContainsFunc(now.Listeners, has):
			return fault.New("listener "+l.URL+": systemd passes sockets only at startup", restart)
		case issued(l) && d.issuer == nil && next.TLS.Authority:
			return fault.New("listener "+l.URL+": tls.authority was off before", restart)
		case issued(l) && d.issuer == nil:
			return fault.New("listener "+l.URL+": ACME was not running before", restart)
		}
	}
	err := cmp.Or(part.CheckSocket("http.listen", d.Started.HTTP.Listen, next.HTTP.Listen),
		part.CheckSocket("pprof", d.Started.Pprof, next.Pprof))
	for _, p := range d.parts {
		if err == nil && p.CheckChange != nil {
			err = p.CheckChange(d.Started, next)
		}
	}
	return err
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
	if _, u.fixed, err = d.Broker.Reload(d.options(u.next)); err != nil { // Check has validated them
		d.Log.Error("the broker refuses its new options", "err", err)
	}
	d.Broker.Reauthorize()
	d.level.Set(Levels()[u.next.Log.Level])
	for _, commit := range u.parts {
		commit()
	}
}

// report records and logs a configuration that has taken effect.
func (d *daemon) report(u *update) api.Reloaded {
	d.recordSafeguards(u.next)
	d.warnOfOpenListeners(u.next)
	d.warnOfQuotaRoles(u.next)
	live := []string{}
	later := []string{}
	for _, list := range u.next.Lists() {
		live = append(live, list.Name)
	}
	for _, k := range config.Keys(u.next.Source.Parts...) {
		if k.NeedsRestart || (k.Name == "shared.strategy" && slices.Contains(u.fixed, "shared")) { // fixed only in a cluster
			later = append(later, k.Name)
		} else {
			live = append(live, k.Name)
		}
	}
	live = append(live, "quotas.users", "quotas.roles")
	result := api.Reloaded{
		Changed:      intersect(live, config.Changed(*d.Current.Load(), u.next)),
		NeedsRestart: intersect(later, config.Changed(d.Started, u.next)),
	}
	d.Log.Info("configuration reloaded", "changed", result.Changed, "needs_restart", result.NeedsRestart)
	d.Current.Store(&u.next)
	d.stops.grace.Store(int64(u.next.Broker.ShutdownGrace))
	d.reloads.succeeded(time.Now(), result.NeedsRestart...)
	return result
}

// reject logs and returns the errors of a failed reload. It still rereads the files that are watched separately, so
// that a deleted user is disconnected despite errors elsewhere.
//
// The parameter open is true if the rejected configuration would have turned authentication on. The log then warns that
// clients can still connect without it.
func (d *daemon) reject(err error, open bool) fault.Faults {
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
	d.Log.Error("configuration not reloaded", first...)
	all[1:].Log(d.Log.Error, "another error in the configuration")
	d.reloads.refused(time.Now(), all)
	return all
}

// refresh rereads each file that the current configuration names. A file with an error keeps its previous content, and
// does not affect the other files.
func (d *daemon) refresh() error {
	faults := []error{d.Authenticator.Reload(), d.refreshCerts()}
	d.Broker.RevalidateClients()
	if d.rulesFile.Differs() {
		take, err := d.readRules(*d.Current.Load())
		if err == nil {
			take()
			d.Broker.Reauthorize()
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

// reloads passes reload requests from the API to followReloads, and records the outcome of every reload.
type reloads struct {
	requests chan func(running context.Context) // see followReloads

	mu     sync.Mutex
	now    reloadState
	failed uint64
}

// reloadState describes the configuration in effect and the last attempt to replace it.
type reloadState struct {
	since  time.Time    // when it took effect
	tried  time.Time    // when a reload was last rejected; zero: not since then
	faults fault.Faults // why that reload was rejected

	needsRestart []string // see api.Reloaded
}

func (r *reloads) succeeded(now time.Time, needsRestart ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = reloadState{since: now, needsRestart: needsRestart}
}

func (r *reloads) refused(now time.Time, why fault.Faults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now.tried = now
	r.now.faults = why
	r.failed++
}

// state returns the last state, and how many reloads have failed since the start.
func (r *reloads) state() (now reloadState, failed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now, r.failed
}

// OnSignal calls reload at each signal.
func OnSignal(signals <-chan os.Signal, reload func()) (stop func()) {
	return background.Start(context.Background(), func(ctx context.Context) {
		for {
			select {
			case <-signals:
				reload()
			case <-ctx.Done():
				return
			}
		}
	})
}
