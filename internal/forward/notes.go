package forward

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A note is a fact that a worker has to remember. The notes are part of the record of the session, so they are stored,
// replicated, backed up and lost together with it.
//
// Before data directory 6 and cluster 7, each note was a subscription that no message matches. These count until the
// record has notes, and a cluster writes them while one of its nodes is older.

const (
	notePrefix = "$SYS/forward/"
	// ownPrefix begins the notes of this package.
	ownPrefix       = "$SYS/queue/"
	pausedNote      = ownPrefix + "paused"
	incarnationNote = ownPrefix + "id/"
	// noteSeparator is in no topic filter.
	noteSeparator = "\x00"
)

// Notes returns the notes of the worker, in order. A new session has none.
func (q *Queue) Notes() []string {
	return notesOf(q.Broker, q.id, cmp.Or(q.spec.NotePrefix, notePrefix))
}

func (q *Queue) paused() bool { return len(notesOf(q.Broker, q.id, pausedNote)) > 0 }

// Incarnation returns a random text that lasts as long as the session. Marks count only together with it.
func (q *Queue) Incarnation() string { return IncarnationOf(q.Broker, q.id) }

// IncarnationOf is Queue.Incarnation for any session, also of another node. It returns "" if there is none.
func IncarnationOf(b *broker.Broker, session string) string {
	return append(notesOf(b, session, incarnationNote), "")[0]
}

// IncarnationIn is Queue.Incarnation for a stored session with these store.Connection.Notes and topic filters.
func IncarnationIn(record string, filters []string) string {
	return append(notesIn(record, filters, incarnationNote), "")[0]
}

// notesOf returns the rest of the notes that begin with a prefix.
func notesOf(b *broker.Broker, id, prefix string) []string {
	subscribed := subscribedNotes(b, id) // first, because they may be moving to the record
	return notesIn(hidden.Get(b).ForwardNotes(id), subscribed, prefix)
}

func notesIn(record string, filters []string, prefix string) (some []string) {
	all := filters
	if record != "" {
		all = strings.Split(record, noteSeparator)
	}
	for _, note := range all {
		if rest, ok := strings.CutPrefix(note, prefix); ok {
			some = append(some, rest)
		}
	}
	return some
}

// store gives the session its filters, and then the notes of the worker and those of this package. So a session that
// has an incarnation is complete. The caller holds mu.
func (q *Queue) store(ctx context.Context, ofWorker []string, paused bool) error {
	var notes []string
	for _, text := range slices.Compact(slices.Sorted(slices.Values(ofWorker))) {
		notes = append(notes, cmp.Or(q.spec.NotePrefix, notePrefix)+text)
	}
	if paused {
		notes = append(notes, pausedNote)
	}
	notes = append(notes, incarnationNote+cmp.Or(q.Incarnation(), rand.Text()))
	subscribe := func(notes []string) error {
		return q.session.Subscribe(ctx, slices.Concat(q.spec.Filters, Patient([]string{q.retryTopic()}), asFilters(notes)))
	}
	door := hidden.Get(q.Broker)
	subscribed := subscribedNotes(q.Broker, q.id)
	if err := subscribe(subscribed); err != nil {
		return err
	}
	var err error
	old := door.ForwardNotes(q.id)
	record := strings.Join(notes, noteSeparator)
	if record != old {
		err = door.SetForwardNotes(ctx, q.id, record)
	}
	switch {
	case err != nil && old == "": // a node is too old, or the disk too full to move them
		return subscribe(notes)
	case err == nil && len(subscribed) > 0:
		return subscribe(nil)
	}
	return err
}

// isNote reports whether a filter of a forward collects no messages.
func isNote(filter string) bool {
	return strings.HasPrefix(filter, notePrefix) || strings.HasPrefix(filter, ownPrefix) || strings.HasPrefix(filter, "$SYS/leaf/v1/")
}

// subscribedNotes returns the notes that are subscriptions, in order.
func subscribedNotes(b *broker.Broker, id string) (notes []string) {
	_ = b.SubscriptionsOf(id, func(s broker.SubscriptionInfo) bool { // without a session there are none
		if isNote(s.Filter) {
			notes = append(notes, s.Filter)
		}
		return true
	})
	return notes
}

func asFilters(notes []string) (all []store.ForwardFilter) {
	for _, note := range notes {
		all = append(all, store.ForwardFilter{Filter: note, QoS: 2})
	}
	return all
}
