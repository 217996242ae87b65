// Package removed remembers when devices were removed. The history keeps the messages of a removed device, and each
// node has files of its own, so whatever reads them asks a List whether a fact is older than a removal.
//
// The records are in the catalog, which all nodes share. Start reading at List.
package removed

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

const prefix = "devices/removed/"

// Record says that everything about its users, clients and topics up to a time belongs to a removed device. It is
// stored, so the names in JSON must stay.
type Record struct {
	At      int64    `json:"at"` // in Unix milliseconds
	Users   []string `json:"users,omitempty"`
	Clients []string `json:"clients,omitempty"`
	Topics  []string `json:"topics,omitempty"` // see also TopicOfOwner
	// Leaving has the clients of a removal that has only begun. Their wills are discarded.
	Leaving []string `json:"leaving,omitempty"`
	// Plan lets a second attempt finish a removal that has only begun.
	Plan *Plan `json:"plan,omitempty"`
	// Lasting keeps the record forever, because the retained list of a gateway still names the device.
	Lasting bool `json:"lasting,omitempty"`
}

// TopicOfOwner returns the item of Record.Topics that covers only one owner's discovery message on a shared topic.
func TopicOfOwner(topic, owner string) string { return topic + "\x00" + owner }

const (
	// leavingLasts limits how long wills are discarded after a removal has failed.
	leavingLasts = time.Minute
	// clockSkew allows for the clocks of other nodes.
	clockSkew = 5 * time.Second
)

// List has the times of the removals. It is safe for concurrent use. The zero value stores nothing on disk, and a nil
// List is empty.
type List struct {
	catalog store.Catalog
	arrived chan struct{}

	mu                     sync.RWMutex
	users, clients, topics map[string]int64
	records                map[string]summary   // by key
	leaving                map[string]departure // by client ID
	news                   []Record
}

// summary is what the list keeps of a record.
type summary struct {
	version    uint64
	at         int64
	lasting    bool
	unfinished *Unfinished // nil if it has no Plan
}

// departure names the record that has a client in Record.Leaving.
type departure struct {
	key string
	at  int64
}

// Follow loads the records of a catalog, and keeps the list up to date. The channel gets a value when there are News.
func (l *List) Follow(catalog store.Catalog, log *slog.Logger) (<-chan struct{}, error) {
	l.catalog = catalog
	l.arrived = make(chan struct{}, 1)
	err := catalog.Follow(prefix, func(all []store.Record) {
		if err := l.apply(all); err != nil {
			log.Error("the record of a removed device cannot be read", "err", err)
		}
	})
	l.News() // these are old
	return l.arrived, err
}

func (l *List) apply(all []store.Record) (damage error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records == nil {
		l.users = map[string]int64{}
		l.clients = map[string]int64{}
		l.topics = map[string]int64{}
		l.records = map[string]summary{}
		l.leaving = map[string]departure{}
	}
	for _, stored := range all {
		var r Record
		if len(stored.Value) == 0 {
			delete(l.records, stored.Key)
			continue
		}
		if err := json.Unmarshal(stored.Value, &r); err != nil {
			damage = err
		}
		s := summary{version: stored.Version, at: r.At, lasting: r.Lasting}
		if r.Plan != nil {
			s.unfinished = &Unfinished{Plan: *r.Plan, Key: stored.Key, At: r.At, Clients: r.Leaving}
		}
		l.records[stored.Key] = s
		raise(l.users, r.Users, r.At)
		raise(l.clients, r.Clients, r.At)
		raise(l.topics, r.Topics, r.At)
		for _, id := range r.Leaving {
			l.leaving[id] = departure{stored.Key, r.At}
		}
		if len(r.Users)+len(r.Clients)+len(r.Topics) > 0 {
			l.news = append(l.news, r)
			background.Wake(l.arrived)
		}
	}
	for id, d := range l.leaving {
		if _, exists := l.records[d.key]; !exists {
			delete(l.leaving, id)
		}
	}
	return damage
}

func raise(times map[string]int64, names []string, at int64) {
	for _, name := range names {
		if name != "" {
			times[name] = max(times[name], at)
		}
	}
}

// News returns the removals since the last call.
func (l *List) News() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	news := l.news
	l.news = nil
	return news
}

// Change describes a call of List.Add.
type Change struct {
	Record
	Audit    []byte    // see store.Change
	Replaces string    // the key of a record to delete, or ""
	Obsolete time.Time // records before this time are deleted
}

// Add stores a record with the current time, even while the disk is full, and returns its key.
func (l *List) Add(ctx context.Context, c Change) (key string, _ error) {
	key = prefix + rand.Text()
	c.At = time.Now().UnixMilli()
	value, err := json.Marshal(c.Record)
	if err != nil {
		return "", err
	}
	if l.catalog == nil {
		return key, l.apply([]store.Record{{Key: c.Replaces}, {Key: key, Value: value}})
	}
	for {
		edits := append(l.deletions(&c), store.Edit{Key: key, Value: value})
		_, err := l.catalog.Change(ctx, store.Change{Edits: edits, Audit: c.Audit, Revokes: true})
		if !errors.Is(err, store.ErrStale) || c.Obsolete.IsZero() {
			return key, err
		}
		c.Obsolete = time.Time{} // another removal has deleted the old records
	}
}

func (l *List) deletions(c *Change) (edits []store.Edit) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for key, r := range l.records {
		if key == c.Replaces || (!r.lasting && r.at < c.Obsolete.UnixMilli()) {
			edits = append(edits, store.Edit{Key: key, Expect: r.version})
		}
	}
	return edits
}

// Last returns the time of the last removal that covers the user, the client or the topic, in Unix milliseconds, or 0.
// Any of the names may be empty. A removal in the future does not count: after the clock was set back, it would hide
// the alarms of a new device.
func (l *List) Last(user, client, topic string) int64 {
	if l == nil {
		return 0
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	at := max(l.users[user], l.clients[client], l.topics[topic])
	if at != 0 && time.Until(time.UnixMilli(at)) > clockSkew {
		return 0
	}
	return at
}

// Covers reports whether a fact from the given time, in Unix milliseconds, belongs to a removed device.
func (l *List) Covers(user, client, topic string, millis int64) bool {
	at := l.Last(user, client, topic)
	return at != 0 && millis <= at
}

// IsLeaving reports whether a client is being removed now.
func (l *List) IsLeaving(client string) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	d, exists := l.leaving[client]
	return exists && time.Since(time.UnixMilli(d.at)).Abs() < leavingLasts
}
