package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Options configure an Authenticator.
type Options struct {
	// Authentication methods, tried in this order: `certificate`: the user name comes from the client certificate;
	// `identity`: a stored user, see section `identity`; `password_file`: user name and password from the password
	// file; `scram`: the same, using SCRAM-SHA-256; `jwt`: a token, see section `jwt`; `http`: an HTTP auth service
	// decides, see section `auth_http`; `anonymous`: clients without credentials. Each method accepts, refuses or does
	// not recognize the credentials. A client that no method accepts is refused. A listener can have its own
	// `authentication` list. If no method is configured anywhere, anyone may connect; see `allow_unauthenticated`.
	Methods []string `key:"methods" words:"certificate identity password_file scram jwt http anonymous"`
	// Password file with `USER:HASH` lines, written by `myelin passwd`; Mosquitto's files also work. It is reloaded
	// when it changes and on SIGHUP. An invalid line affects only its user; a file with no valid line changes nothing.
	// A relative path in the configuration file is relative to that file's directory.
	PasswordFile string `key:"password_file,file"`
	// How long a user's sessions are kept after the user disappears from the password file, in case the file is
	// damaged. They are then deleted. `myelin passwd --delete` deletes them immediately.
	KeepMissing time.Duration `key:"keep_missing" default:"10m" range:"0..8760h"`
	// Number of passwords hashed concurrently. Each uses one CPU and, by default, 19 MiB. 0: half of the CPUs available
	// to Myelin.
	Workers int `key:"workers" range:"0..1024" reload:"restart"`
	// Maximum number of clients waiting for password hashing. Additional clients are refused with "server busy" (MQTT
	// 5: reason code 0x89).
	Queue int `key:"queue" default:"1024" range:"1..1048576" reload:"restart"`
	// How long a verified password is cached, so that it is not hashed again on reconnect. Only a keyed digest is kept,
	// in memory, never the password. 0: always hash.
	Remember time.Duration `key:"remember" default:"10m" range:"0..24h" reload:"restart"`
	// Delay before responding to a wrong password. It doubles with each further failure for the same user and, from the
	// fifth failure on, for the same address. Correct passwords are not delayed. 0: no delay.
	SlowDown time.Duration `key:"slow_down" default:"250ms" range:"0..1m" reload:"restart"`
	// Maximum delay before responding to a wrong password.
	SlowDownMax time.Duration `key:"slow_down_max" default:"5s" range:"0..1m" reload:"restart"`

	JWT     JWTOptions     `section:"jwt"`
	Service ServiceOptions `section:"auth_http"`

	// Listeners maps the URL of every listener to its own methods. If Methods is empty and only some listeners have
	// methods, the remaining listeners accept only clients with a certificate and clients without credentials. This
	// stops a client from claiming a user name that another listener checks.
	Listeners map[string][]string
	// CertificateRoles maps a listener's URL to the roles that it gives to users identified by a certificate.
	CertificateRoles map[string][]string
	// Stored provides the stored users, if they are enabled. It cannot change after Open.
	Stored Stored
	// Node is the name of the broker in its cluster, or "" if it runs alone. It cannot change after Open.
	Node string
	// SameFiles, if not nil, reports whether the cluster's nodes have had the same password file at some point after
	// the given time. It cannot change after Open.
	SameFiles func(after time.Time) bool
	// Patience is how long a client may wait for its password to be hashed before it is told that the server is busy.
	// The default is 5 s. Like Logger and the settings that need a restart, it cannot change after Open.
	Patience time.Duration
	// Logger gets a line for each refusal. Default: slog.Default().
	Logger *slog.Logger
}

// Authenticator implements broker.Authenticator. Create it with Open, and run Watch to reload files when they change.
type Authenticator struct {
	log      *slog.Logger
	pool     *pool
	slow     *refusalDelay
	web      *httpRequests
	verified *cache[bool] // correct passwords
	remember time.Duration
	key      []byte                              // see users
	counts   map[string]*[verdicts]atomic.Uint64 // by method; noMethod counts the attempts that none decided

	own         atomic.Pointer[Own] // see Admit
	now         atomic.Pointer[methodSet]
	departures  departures
	node        string
	stored      Stored
	keepMissing atomic.Int64 // Options.KeepMissing

	supervisorLogins supervisorLogins

	mu         sync.Mutex // held while methods or files change; guards the fields below
	lastFaults string     // the last errors that Reload returned or Watch logged
}

// methodSet is an immutable set of methods in use.
type methodSet struct {
	o              Options
	methods        map[string]method
	withFiles      []fileMethod
	users          *passwords          // nil: no method uses the file
	byListener     map[string][]method // by listener
	grants         map[string]any      // by listener, from Options.CertificateRoles
	others         []method            // for listeners that are not in byListener
	allowsEveryone bool                // everybody may connect everywhere
}

// fromListener is the name given to grants that are built from Options.CertificateRoles. It shows that their roles come
// from the listener's configuration.
const fromListener = "listener"

// noMethod is the method name under which an attempt is counted if no method decided it.
const noMethod = "none"

// Open checks the options and reads the files. Call Close when the Authenticator is no longer needed.
func Open(o Options) (*Authenticator, error) {
	auth := newAuthenticator(o)
	if err := auth.Use(o); err != nil {
		auth.Close()
		return nil, err
	}
	return auth, nil
}

// Check checks the options and reads the files as Open does. It sends no requests to other servers.
func Check(o Options) error {
	o.Logger = slog.New(slog.DiscardHandler)
	auth := newAuthenticator(o)
	defer auth.Close()
	_, err := auth.Prepare(o)
	return err
}

func newAuthenticator(o Options) *Authenticator {
	workers := cmp.Or(o.Workers, max(1, runtime.GOMAXPROCS(0)/2))
	auth := &Authenticator{
		log:        cmp.Or(o.Logger, slog.Default()),
		web:        newHTTPRequests(),
		pool:       newPool(workers, cmp.Or(o.Queue, 1024), cmp.Or(o.Patience, 5*time.Second)),
		slow:       newRefusalDelay(o.SlowDown, o.SlowDownMax),
		verified:   newCache[bool](),
		remember:   o.Remember,
		node:       o.Node,
		departures: departures{confirmed: o.SameFiles},
		stored:     o.Stored,
		key:        make([]byte, 32),
		counts:     map[string]*[verdicts]atomic.Uint64{},
	}
	auth.supervisorLogins.all = map[[32]byte]weak.Pointer[supervisorLogin]{}
	_, _ = rand.Read(auth.key) // it never fails
	for _, n := range append(Names(), noMethod) {
		auth.counts[n] = new([verdicts]atomic.Uint64)
	}
	return auth
}

// AllowsEveryone reports whether everybody may connect without any check.
func (auth *Authenticator) AllowsEveryone() bool { return auth.now.Load().allowsEveryone }

// Methods returns the names of a listener's methods, in the order in which they are tried. There are none if
// everybody may connect.
func (auth *Authenticator) Methods(listener string) []string {
	names := []string{}
	for _, m := range auth.now.Load().methodsOf(listener) {
		if m.name() != noMethod {
			names = append(names, m.name())
		}
	}
	return names
}

// Users returns the users of the password file, sorted by name. It returns nil if no method uses the file.
func (auth *Authenticator) Users() []string {
	p := auth.now.Load().users
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(p.now.Load().byName))
}

// PlaceOf returns the position of a user in the password file, as FILE:LINE. It returns "" if the file is not in use or
// has no line for the user.
func (auth *Authenticator) PlaceOf(user string) string {
	set := auth.now.Load()
	if set.users == nil || !set.users.now.Load().hasLine(user) {
		return ""
	}
	return fault.Fault{Where: set.o.PasswordFile, Line: set.users.now.Load().lines[user]}.Place()
}

// Wait implements broker.DelayReporter. It returns how long passwords and tokens wait to be checked.
func (auth *Authenticator) Wait() time.Duration { return auth.pool.wait() }

// methodsOf returns the methods of a listener.
func (d *methodSet) methodsOf(listener string) []method {
	if c, own := d.byListener[listener]; own {
		return c
	}
	return d.others
}

// Close stops what Open started, and waits for it. Delayed refusals are sent at once.
func (auth *Authenticator) Close() {
	auth.slow.close()
	auth.web.close()
	auth.pool.close()
}

// Reload reads the files again. A file with an error changes nothing.
func (auth *Authenticator) Reload() error {
	err := auth.eachFile(load)
	auth.faultsChanged(err)
	return err
}

// eachFile calls f for every method that reads files.
func (auth *Authenticator) eachFile(f func(k fileMethod) error) error {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	var errs []error
	for _, m := range auth.now.Load().withFiles {
		errs = append(errs, f(m))
	}
	return errors.Join(errs...)
}

// faultsChanged reports whether err, the result of reloading the files, differs from the error passed to the previous
// call.
func (auth *Authenticator) faultsChanged(err error) bool {
	text := fault.Of(err).Error()
	auth.mu.Lock()
	defer auth.mu.Unlock()
	same := text == auth.lastFaults
	auth.lastFaults = text
	return !same
}

// checkInterval is the time between two checks for changed files.
const checkInterval = 2 * time.Second

// Watch reloads the authentication files whenever they change, until ctx is done. After loading new users or token
// keys, or when Home Assistant has withdrawn a login, it invokes the callback, so that the caller can check whether
// connected clients are still allowed.
func (auth *Authenticator) Watch(ctx context.Context, changed func()) {
	for range clock.AlignedTicks(ctx.Done(), checkInterval) {
		before := auth.files()
		auth.reloadChanged()
		auth.recheckLogins()
		hasRefusal := auth.supervisorLogins.hasRefusal.Swap(false)
		if hasRefusal || auth.files() != before {
			changed()
		}
	}
}

// reloadChanged reads files that have changed. A file with an error is tried again each time, but logged once.
func (auth *Authenticator) reloadChanged() {
	if m, ok := auth.now.Load().methods[JWT].(*jwt); ok && m.web != nil {
		m.web.refreshIfDue()
	}
	if err := auth.eachFile(reloadIfChanged); auth.faultsChanged(err) {
		for _, f := range fault.Of(err) {
			auth.log.Error("authentication not reloaded", "err", f.String(), "hint", f.Hint)
		}
	}
}

// Count is the number of authentication attempts for one combination of method and result.
type Count struct {
	Method, Result string // Method is one of Names, or "none"; Result is accepted, refused or failed
	N              uint64
}

// Counts returns the numbers of attempts, by method and result.
func (auth *Authenticator) Counts() []Count {
	var all []Count
	for _, name := range slices.Sorted(maps.Keys(auth.counts)) {
		c := auth.counts[name]
		all = append(all,
			Count{name, "accepted", c[yes].Load()}, Count{name, "failed", c[failed].Load()}, Count{name, "refused", c[no].Load()})
	}
	return all
}
