package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// Watchlist keeps the stored probes and receivers of alerts in the catalog. It works without stored users. The monitor
// checks them before they come here. Its methods are safe for concurrent use.
type Watchlist struct {
	Probes    Shelf[monitor.StoredProbe]
	Receivers Shelf[monitor.Receiver]
	changed   chan struct{}
}

// Limits of a Watchlist.
const (
	maxProbes    = 1000
	maxReceivers = 100
	maxShelved   = 16 << 10 // bytes of one
)

// OpenWatchlist reads the catalog, and follows it.
func OpenWatchlist(catalog store.Catalog, log *slog.Logger) (*Watchlist, error) {
	w := &Watchlist{
		Probes:    Shelf[monitor.StoredProbe]{catalog: catalog, of: "probe", most: maxProbes, describe: describeProbe},
		Receivers: Shelf[monitor.Receiver]{catalog: catalog, of: "receiver", most: maxReceivers, describe: describeReceiver},
		changed:   make(chan struct{}, 1),
	}
	if err := errors.Join(w.Probes.follow(w.changed, log), w.Receivers.follow(w.changed, log)); err != nil {
		return nil, fmt.Errorf("read the stored probes and receivers: %w", err)
	}
	return w, nil
}

// Stored returns all probes and receivers, with their secrets.
func (w *Watchlist) Stored() monitor.Stored {
	return monitor.Stored{Probes: w.Probes.All(), Receivers: w.Receivers.All()}
}

// Changed gets a value after each change.
func (w *Watchlist) Changed() <-chan struct{} { return w.changed }

func describeProbe(p monitor.StoredProbe) string {
	target, _, _ := strings.Cut(cmp.Or(p.Target, "this broker"), "?") // the query may be secret
	text := fmt.Sprintf("%s at %s every %v", p.Kind, target, p.Interval)
	for _, x := range [][2]string{{"publish", p.Publish}, {"subscribe", p.Subscribe}, {"user", p.Username}} {
		if x[1] != "" {
			text += fmt.Sprintf(", %s %q", x[0], x[1])
		}
	}
	return text
}

func describeReceiver(x monitor.Receiver) string {
	return strings.TrimSuffix(x.Kind+" at "+x.Server(), " at ")
}

// Shelf is the records of one kind in a Watchlist, by name.
type Shelf[T any] struct {
	catalog  store.Catalog
	of       string // the kind, in keys, errors and the audit trail
	most     int
	describe func(T) string // without secrets

	mu  sync.Mutex
	all map[string]shelved[T]
}

type shelved[T any] struct {
	item    T
	version uint64
}

func (s *Shelf[T]) prefix() string { return "monitor/" + s.of + "/" }

func (s *Shelf[T]) follow(changed chan<- struct{}, log *slog.Logger) error {
	s.all = map[string]shelved[T]{}
	return s.catalog.Follow(s.prefix(), func(records []store.Record) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, r := range records {
			name, x := strings.TrimPrefix(r.Key, s.prefix()), shelved[T]{version: r.Version}
			if len(r.Value) == 0 {
				delete(s.all, name)
				continue
			}
			if err := json.Unmarshal(r.Value, &x.item); err != nil { // it stays, so that it can be removed
				log.Error("a stored probe or receiver cannot be read", "key", r.Key, "err", err)
			}
			s.all[name] = x
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	})
}

// All returns the items, sorted by name.
func (s *Shelf[T]) All() (items []T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.all)) {
		items = append(items, s.all[name].item)
	}
	return items
}

// find returns a record, whose version is 0 if there is none, and the number of all.
func (s *Shelf[T]) find(name string) (x shelved[T], count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[name], len(s.all)
}

// Put adds an item. With replace it may take the place of one, of which nothing remains.
func (s *Shelf[T]) Put(ctx context.Context, by Actor, name string, item T, replace bool) error {
	value, err := json.Marshal(item)
	old, count := s.find(name)
	switch {
	case err != nil:
		return err
	case len(value) > maxShelved:
		return refuse(ErrInvalid, "write it into the monitor's file", "the %s is larger than %d bytes", s.of, maxShelved)
	case old.version != 0 && !replace:
		return refuse(ErrConflict, "choose another name, or replace it", "a %s %q already exists", s.of, name)
	case old.version == 0 && count >= s.most:
		return refuse(ErrConflict, "remove one, or write it into the monitor's file", "there are %d stored %ss already", count, s.of)
	}
	return s.write(ctx, by, name, old, value, s.describe(item))
}

// Remove removes an item, even while the disk is full.
func (s *Shelf[T]) Remove(ctx context.Context, by Actor, name string) error {
	old, _ := s.find(name)
	if old.version == 0 {
		return refuse(ErrNotFound, "if it is in the monitor's file, remove it there", "there is no stored %s %s", s.of, fault.Quote(name))
	}
	return s.write(ctx, by, name, old, nil, "")
}

func (s *Shelf[T]) write(ctx context.Context, by Actor, name string, old shelved[T], value []byte, after string) error {
	described := Change{Of: s.of, Name: name, After: after}
	if old.version != 0 {
		described.Before = s.describe(old.item)
	}
	edit := store.Edit{Key: s.prefix() + name, Value: value, Expect: old.version}
	entry, err := json.Marshal(newEntry(time.Now(), by, []step{{edit, func() Change { return described }}}))
	if err == nil {
		_, err = s.catalog.Change(ctx, store.Change{Edits: []store.Edit{edit}, Audit: entry, Revokes: value == nil})
	}
	if errors.Is(err, store.ErrStale) {
		return refuse(ErrConflict, "look at it again", "%s %q: %w", s.of, name, err)
	}
	return err
}

// Watch returns the probe that fails when the device of a user is offline, or silent if its kind announces no state.
func (s *Service) Watch(user string) (monitor.StoredProbe, error) {
	u := s.o.Table.User(user)
	if u == nil {
		return monitor.StoredProbe{}, refuse(ErrNotFound, "`myelin ctl users` lists them", "there is no stored user %s", fault.Quote(user))
	}
	p := monitor.StoredProbe{Name: "device " + user, Kind: "online", Device: user, Subscribe: map[string]string{
		"tasmota":        "tele/" + user + "/LWT",
		"esphome":        user + "/status",
		"zigbee2mqtt":    "zigbee2mqtt/bridge/state",
		"home-assistant": "homeassistant/status",
	}[u.Kind]}
	if p.Subscribe == "" {
		p.Kind, p.Subscribe, p.Silent = "silence", "devices/"+user+"/#", time.Hour
	}
	return p, nil
}
