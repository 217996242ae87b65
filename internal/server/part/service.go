package part

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// Service holds a part's hooks for one run of the daemon. The daemon calls the hooks in the order of the fields below.
// Each hook is called for every part, in the order in which the parts are listed. The parts are stopped in reverse
// order. Any field may be empty.
type Service struct {
	// Name is logged if the service does not stop in time.
	Name string
	// State is what other parts get from Find.
	State any

	// Authentication completes the options of the authenticator.
	Authentication func(*auth.Options)
	// Options completes the options of the broker.
	Options func(*broker.Options)
	// OpenBroker replaces broker.New, and sets Host.Broker. stop is called after the broker has ended.
	OpenBroker func(context.Context, broker.Options) (stop func(), err error)
	// UseCatalog is called when the store is open, before the broker asks about any user.
	UseCatalog func() error
	// Files lists the part's files in the data directory. The daemon logs any that were changed or removed since the
	// last run.
	Files []File
	// Subscribe runs before the Start of any part, so that the part can hear the first message of a bridge.
	Subscribe func(ctx context.Context) (stop func(), err error)
	// Start runs when the broker is open, before the HTTP server and the listeners. ctx ends when the shutdown begins.
	Start func(ctx context.Context) (stop func(), err error)
	// Extend adds the part's operations to the HTTP server.
	Extend func(*api.Options)
	// Metrics adds the part's metrics to a scrape.
	Metrics func(*metrics.Scrape)
	// Run is called once the HTTP server is serving, before the listeners open. ctx ends when the shutdown begins.
	Run func(ctx context.Context) (stop func(), err error)

	// Prepare reads the part's files for a reload, and changes nothing. If the reload succeeds, commit is called.
	Prepare func(next config.Config) (commit func(), err error)
	// Reloaded is called when the broker has a new configuration.
	Reloaded func(next config.Config)
	// Shared returns the part's settings that should be the same on all nodes.
	Shared func() map[string]string

	// Closing is called when the shutdown begins. The broker keeps running until Closing returns.
	Closing func()
}

// File is a file in the data directory that is not part of the store.
type File struct {
	Name   string
	Effect string // what its loss means for the user
	// Database marks a file that changes constantly, so only its presence is checked.
	Database bool
}

// Host is what the daemon shares with the services.
type Host struct {
	Log     *slog.Logger
	Env     []string // NAME=value
	Version string
	First   bool // this start has written the configuration file

	Started config.Config                 // the configuration at the start
	Current atomic.Pointer[config.Config] // the configuration that was loaded last

	// These are set during the start, in this order.
	Services      []Service
	Authenticator *auth.Authenticator
	NewData       bool // the data directory was empty
	Rules         *acl.Authorizer
	Catalog       store.Catalog   // nil: the store has none
	Identities    *identity.Table // the stored users, from a service; nil: there are none
	Monitors      bool            // this node can run the monitor; a service sets it in its Options
	Broker        *broker.Broker
	Web           *api.Server

	// Fail stops the program with an error.
	Fail func(error)
	// Notify sends a state to systemd, if it has started the program.
	Notify func(state ...string)
	// Reach says how devices reach the broker.
	Reach func() accounts.Reach
	// ServeEarly starts the HTTP server for a part whose OpenBroker has to wait. The later server takes over its
	// connections.
	ServeEarly func(ctx context.Context, name string, extend func(*api.Options), scrape func(*metrics.Scrape)) (stop func(), err error)

	listKeys sync.Once
	allKeys  []config.Key
	defaults config.Config // see keys

	readInitial sync.Once
	initial     config.Config
}

// Find returns the Service.State of type *T, which lets one part use another. If no part has such a state, Find returns
// a pointer to a zero T.
func Find[T any](h *Host) *T {
	for _, s := range h.Services {
		if state, ok := s.State.(*T); ok {
			return state
		}
	}
	return new(T)
}

// HashFile returns a hash of a file that should be the same on all nodes, or "" if it cannot be read.
func HashFile(name string) string {
	f, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // it was only read
	h := sha256.New()
	if _, err := io.Copy(h, io.LimitReader(f, 64<<20)); err != nil { // larger files are refused where they are parsed
		return ""
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// Settings returns the settings in effect. A setting that needs a restart shows the value that it had at startup.
func (h *Host) Settings() []api.Setting {
	h.readInitial.Do(func() { h.initial = h.Started.Initial() })
	all := []api.Setting{}
	for _, k := range h.keys() {
		s := api.Setting{Key: k.Name, Value: h.shown(k), Default: k.Shown(h.defaults)}
		if initial := k.Shown(h.initial); initial != s.Default {
			s.Initial = initial
		}
		all = append(all, s)
	}
	return all
}

// Values returns the Settings of some sections, by their keys.
func (h *Host) Values(sections ...string) map[string]string {
	all := map[string]string{}
	for _, k := range h.keys() {
		section, _, _ := strings.Cut(k.Name, ".")
		if slices.Contains(sections, section) {
			all[k.Name] = h.shown(k)
		}
	}
	return all
}

// keys returns all setting keys. It caches them, because the nodes of a cluster ask each other for their settings every
// second.
func (h *Host) keys() []config.Key {
	h.listKeys.Do(func() {
		h.allKeys = config.Keys(h.Started.Source.Parts...)
		h.defaults = h.Started.Defaults()
	})
	return h.allKeys
}

func (h *Host) shown(k config.Key) string {
	if k.NeedsRestart {
		return k.Shown(h.Started)
	}
	return k.Shown(*h.Current.Load())
}
