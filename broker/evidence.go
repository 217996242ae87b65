package broker

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// This file collects what this broker has seen of its clients. Package judge draws the conclusions.

// Evidence returns the record of this broker.
func (p forProgram) Evidence() judge.Evidence {
	b := p.b
	return judge.Evidence{Endings: b.recent.Endings(""), Notes: slices.Concat(b.lossNotes(), b.filterNotes(), b.stallNotes())}
}

// lossNotes describes the lost and the refused messages of each client. Publishers have asked for the expiry of their
// messages, and a subscriber without a session expects none.
func (b *Broker) lossNotes() (all []judge.Finding) {
	for _, l := range b.recent.LossesWithPeers("") {
		s, hasSession := b.Session(l.ClientID)
		if l.Why == DropExpired || l.Why == DropSessionEnded || (!l.Refused && !hasSession) {
			continue
		}
		who := cmp.Or(l.Peer, cause.Peer{User: s.Username, Address: s.Address})
		f := judge.Finding{
			Trouble: judge.LosesMessages, ClientID: l.ClientID, User: who.User, Address: who.Address, Connected: s.Connected,
			Departed: !hasSession, Count: l.Messages, Since: l.First, Last: l.Last, Drop: l.Why, Topic: l.Topic,
			QoS: l.QoS, Retain: l.Retain, DefaultWindow: b.defaultWindow(l.ClientID),
		}
		if l.Refused {
			f.Trouble = judge.IsRejected
		}
		all = append(all, f)
	}
	return all
}

// filterNotes describes the clients that lack a subscription which they asked for on their last connection. Many
// devices ignore the reason codes of a SUBACK, so they stay connected and get no commands.
func (b *Broker) filterNotes() (all []judge.Finding) {
	for _, r := range b.recent.RefusedFilters() {
		holder := b.lastClientWith(r.ClientID)
		i := slices.IndexFunc(r.Filters, func(x recent.RefusedFilter) bool { return !b.hasSubscription(r.ClientID, x.Filter) })
		if i < 0 || (holder.Admitted.After(r.Last) && holder.Address != r.Address) {
			continue
		}
		_, hasSession := b.Session(r.ClientID)
		all = append(all, judge.Finding{
			Trouble: judge.CannotSubscribe, ClientID: r.ClientID, User: r.User, Address: r.Address, Connected: holder.Connected,
			Departed: !hasSession, Count: r.Count, Since: r.First, Last: r.Last, Topic: r.Filters[i].Filter,
			Cause: cause.Cause{Code: r.Filters[i].Code},
		})
	}
	return all
}

// hasSubscription reports whether a client has a filter, which may be cut as in package recent.
func (b *Broker) hasSubscription(clientID, filter string) (found bool) {
	_ = b.SubscriptionsOf(clientID, func(s SubscriptionInfo) bool { // it fails without a session
		found = phrase.Cut(s.Filter, recent.TextBytes) == filter
		return !found
	})
	return found
}

// noteFullWindow records when a message began to wait for an acknowledgement of the client. The next acknowledgement
// removes the mark. The caller holds s.mu.
func (w *worker) noteFullWindow(s *session) {
	if s.marks.Load()&markFullWindow != 0 || s.out.Send.Room() > 0 || s.io == nil || !s.hasWaiting() {
		return
	}
	since, known := w.b.fullWindows.Load(s)
	if !known {
		since = new(atomic.Uint32)
		w.b.fullWindows.Store(s, since)
	}
	since.(*atomic.Uint32).Store(w.now)
	s.marks.Or(markFullWindow)
}

// stallNotes describes the clients whose windows are full. A window that waits for the store is not their fault.
func (b *Broker) stallNotes() (all []judge.Finding) {
	for key, value := range b.fullWindows.Range {
		s := key.(*session)
		f := judge.Finding{Trouble: judge.IsStalled, ClientID: s.ClientID(), Connected: true, Last: b.wall(b.now())}
		s.mu.Lock()
		if s.connection() != nil && s.marks.Load()&markFullWindow != 0 && s.out.Send.Room() == 0 && !s.out.Send.AwaitsStore() {
			f.Count = uint64(s.out.Send.Live())
			f.Since = b.wallSecond(value.(*atomic.Uint32).Load())
		}
		s.mu.Unlock()
		if f.Count > 0 && f.Last.Sub(f.Since) > judge.StallAfter && len(all) < recent.MaxLosses {
			f.Address, f.User = b.registry.peer(s)
			f.DefaultWindow = b.defaultWindow(f.ClientID)
			all = append(all, f)
		}
	}
	return all
}
