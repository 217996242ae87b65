package journal

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// Directory tells a Journal whose failures it records.
type Directory interface {
	// Client returns the user with which a client was last connected. known is false if no connection is known.
	Client(id string) (user string, known bool)
	// User reports whether a name is that of a user. id is 0 unless the user is stored.
	User(name string) (id uint64, known bool)
	// IsRemoved reports whether a failure at the given time belongs to a user or device that was removed.
	IsRemoved(user string, userID uint64, client string, at time.Time) bool
}

// Options configure a Journal.
type Options struct {
	Directory Directory
	Dir       string // where the file is; "": nothing is saved
	Memory    int    // bytes for the entries
	Log       *slog.Logger
}

// Journal holds the entries of one broker. Pass the broker's events to Note, and ask with Find. It is safe for
// concurrent use. A nil Journal is empty.
type Journal struct {
	o     Options
	inbox inbox
	file  file

	mu               sync.Mutex // guards the fields below; is held while the Directory is called
	known, strangers table
	outdated         bool // the file has entries that must go
}

// Start returns a Journal with the entries of the last run. stop saves it.
func Start(o Options) (_ *Journal, stop func()) {
	j := newJournal(o)
	j.mu.Lock() // until run has read the file
	return j, background.Start(context.Background(), j.run)
}

func newJournal(o Options) *Journal {
	const strangersPart = 64 // unknown clients have a small table of their own, so that they displace no known one
	j := &Journal{o: o, known: newTable(o.Memory), strangers: newTable(o.Memory / strangersPart)}
	j.inbox.limit = o.Memory / 2
	j.inbox.crowded = make(chan struct{}, 1)
	j.file.Holds = "the activity of devices"
	j.file.Log = o.Log
	if o.Dir != "" {
		j.file.Name = filepath.Join(o.Dir, fileName)
	}
	return j
}

// Note records a refused connection, subscription or message, or a lost message. It does not block.
func (j *Journal) Note(e event.Event) { j.inbox.note(&e, time.Now().UTC()) }

// Omitted returns the number of failures that came too fast to be recorded.
func (j *Journal) Omitted() uint64 {
	if j == nil {
		return 0
	}
	j.inbox.mu.Lock()
	defer j.inbox.mu.Unlock()
	return j.inbox.omitted
}

// Query selects entries. Nodes exchange it as JSON.
type Query struct {
	// An entry must be of one of these users or clients, or about a message that was published to Topic.
	Users, Clients []string
	Topic          string // a name or a filter

	NoOtherUsers bool // leaves out the entries of users that are not in Users

	Actions  []Action  // nil: all
	From, To time.Time // the entry's period must overlap with this one; a zero To means no end
	Before   time.Time // unless it is zero, the entry must have ended before this time
	Limit    int
}

// Found is an entry with its user.
type Found struct {
	Entry
	User string `json:"user,omitempty"`
}

// Find returns the latest entries that q selects, newest first.
func (j *Journal) Find(q Query) (all []Found) {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readInbox()
	clients := map[string]bool{}
	for _, id := range q.Clients {
		clients[cut(id)] = id != ""
	}
	now := time.Now()
	for r := range j.records {
		ofUser := r.User != "" && slices.Contains(q.Users, r.User)
		if q.NoOtherUsers && r.User != "" && !ofUser {
			continue
		}
		for i := range r.Entries {
			e := &r.Entries[i]
			typedName := e.typedUser != "" && slices.Contains(q.Users, e.typedUser)
			toTopic := q.Topic != "" && e.Action == Publish && (e.Topic == cut(q.Topic) || topic.Match(q.Topic, e.Topic))
			if (ofUser || typedName || toTopic || clients[e.Client]) && q.admits(e) && !j.isGone(r, e, now) {
				all = append(all, Found{*e, r.User})
			}
		}
	}
	return q.Newest(all)
}

func (q *Query) admits(e *Entry) bool {
	inPeriod := !e.Last.Before(q.From) && (q.To.IsZero() || !e.First.After(q.To))
	return inPeriod && (q.Before.IsZero() || e.Last.Before(q.Before)) && (q.Actions == nil || slices.Contains(q.Actions, e.Action))
}

// Newest sorts entries, newest first, and applies the limit.
func (q *Query) Newest(all []Found) []Found {
	slices.SortFunc(all, func(a, b Found) int { return b.Last.Compare(a.Last) })
	return all[:min(len(all), max(q.Limit, 0))]
}

// Prune forgets the entries of removed devices, and those that have expired.
func (j *Journal) Prune() {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readInbox()
	now := time.Now()
	for _, t := range []*table{&j.known, &j.strangers} {
		if t.drop(func(r *record, e *Entry) bool { return j.isGone(r, e, now) }) {
			j.outdated = true
		}
	}
}

func (j *Journal) isGone(r *record, e *Entry, now time.Time) bool {
	return now.Sub(e.Last) > store.KeepOffline || j.o.Directory.IsRemoved(r.User, r.UserID, e.Client, e.First)
}

// run reads the file, and then keeps it up to date until ctx ends. The caller has locked mu, and run unlocks it.
func (j *Journal) run(ctx context.Context) {
	const step, pruneStep = 5 * time.Second, time.Hour
	if err := j.file.Load(j.read); err != nil {
		j.o.Log.Warn("cannot read the activity of devices", "file", j.file.Name, "err", err)
	}
	j.mu.Unlock()
	steps := time.NewTicker(step)
	defer steps.Stop()
	var pruned time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-steps.C:
		case <-j.inbox.crowded:
		}
		if time.Since(pruned) >= pruneStep {
			pruned = time.Now()
			j.Prune()
		}
		j.update(time.Now(), false)
	}
	j.update(time.Now(), true)
}

// update empties the inbox and saves what is due.
func (j *Journal) update(now time.Time, final bool) {
	j.mu.Lock()
	j.readInbox()
	j.mu.Unlock()
	j.save(now, final)
}

// readInbox adds the new failures to the tables. The caller holds mu.
func (j *Journal) readInbox() {
	for from, some := range j.inbox.take() {
		o := j.ownerOf(from)
		for _, e := range some {
			if from.user != o.User && from.user != "" {
				hideUser(&e, &o, from.user)
			}
			j.tableOf(o).add(o, e)
		}
	}
}

// ownerOf returns who has had a failure.
func (j *Journal) ownerOf(from source) owner {
	lastUser, isClient := j.o.Directory.Client(from.client)
	o := owner{User: from.user, Client: from.client}
	if from.kind == event.Refused || from.kind == event.Lost { // these events lack the user
		o.User = cut(lastUser)
	}
	var isUser bool
	o.UserID, isUser = j.o.Directory.User(o.User)
	if strings.HasPrefix(o.Client, snapshot.AssignedPrefix) {
		o.Client = ""
	}
	switch {
	case from.kind != event.ConnectRefused || (isClient && cut(lastUser) == o.User): // it has logged in with these names
	case isUser:
		o.Client = ""
	default:
		o.User = ""
		o.Stranger = !isClient
	}
	return o
}

// hideUser keeps the name of an unknown user out of the file. It may be a password that was typed into the wrong field.
func hideUser(e *Entry, o *owner, name string) {
	if e.Text != (cause.Cause{Kind: cause.BadLogin}).Words().Seen && strings.Contains(e.Text, name) {
		e.Text = e.Reason
	}
	if !o.Stranger {
		return
	}
	e.typedUser = name
	if strings.Contains(e.Client, name) {
		e.Client = ""
		o.Client = ""
	}
}

func (j *Journal) tableOf(o owner) *table {
	if o.Stranger {
		return &j.strangers
	}
	return &j.known
}

// records yields all records. The caller holds mu.
func (j *Journal) records(yield func(*record) bool) {
	for _, t := range []*table{&j.known, &j.strangers} {
		for _, r := range t.all {
			if !yield(r) {
				return
			}
		}
	}
}
