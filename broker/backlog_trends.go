package broker

import (
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
)

// This file finds subscribers that acknowledge messages, but more slowly than they arrive. It samples the backlog of
// each session with a full window, and judge.Trend decides whether the subscriber is falling behind.

// backlogTrends holds the trends of the sessions whose windows were full at the last sample.
type backlogTrends struct {
	next   int64 // when to sample again, in Unix nanoseconds; used by watchLoad only
	latest atomic.Pointer[map[*session]judge.Trend]
}

func (x *backlogTrends) all() map[*session]judge.Trend {
	if m := x.latest.Load(); m != nil {
		return *m
	}
	return nil
}

// sampleBacklogs updates the trends if they are due, and logs the subscribers that have begun to fall behind.
func (b *Broker) sampleBacklogs() {
	now := b.now()
	if now < b.backlogs.next {
		return
	}
	b.backlogs.next = now + int64(judge.BacklogPeriod)
	before := b.backlogs.all()
	trends := map[*session]judge.Trend{}
	for key, window := range b.fullWindows.Range {
		s := key.(*session)
		if s.marks.Load()&markFullWindow == 0 {
			continue
		}
		sample, isFull := s.backlog(uint32(now / 1e9))
		if !isFull {
			continue
		}
		sample.Moves = time.Duration(now-window.(*fullWindow).since.Load()) < judge.BacklogPeriod
		trends[s] = before[s].With(sample, b.wall(now))
		if trends[s].FallsBehind() && !before[s].FallsBehind() {
			b.logFallingBehind(s, sample)
		}
	}
	b.backlogs.latest.Store(&trends)
}

func (b *Broker) logFallingBehind(s *session, x judge.Backlog) {
	b.log.Warn("subscriber is falling behind", "client", s.ClientID(), "waiting", x.Messages, "oldest", x.Age.String(),
		"hint", b.windowOf(s).Cause())
}

// windowOf describes the full window of a session.
func (b *Broker) windowOf(s *session) judge.Window {
	o := b.options()
	largest := o.MaxInflight
	if c := b.registry.connected(s.ClientID()); c != nil {
		largest = c.quota(o).MaxInflight
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	send := &s.out.Send
	w := judge.Window{Messages: int(send.Max)}
	switch {
	case send.MaxBytes > 0 && send.Bytes >= int(send.MaxBytes):
		w = judge.Window{Messages: send.Live(), Limit: judge.MaxInflightBytes}
	case send.Max >= largest:
		w.Limit = judge.MaxInflight
	case s.marks.Load()&markDefaultWindow == 0:
		w.Limit = judge.ReceiveMaximum
	case o.DefaultInflight > 0:
		w.Limit = judge.DefaultInflight
	default:
		w.Limit = judge.AutomaticWindow
	}
	return w
}

// backlog describes the messages that wait for the client's acknowledgements. isFull is false if none wait, or if they
// wait for a quota or for the store.
func (s *session) backlog(now uint32) (x judge.Backlog, isFull bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connection() == nil || s.forward {
		return x, false
	}
	send := &s.out.Send
	if send.Room() > 0 || send.Max == 0 || send.AwaitsStore() {
		return x, false
	}
	x.Messages = s.countWaiting()
	at := s.oldestWaiting()
	x.Age = time.Duration(now-min(at, now)) * time.Second
	return x, x.Messages > 0 && at != 0
}

// countWaiting returns the number of messages that are queued in memory and in the store. The caller holds s.mu.
func (s *session) countWaiting() int {
	n := s.out.Send.Queued()
	if s.store != nil {
		stored, _ := s.store.Queued()
		n += stored
	}
	return n
}

// oldestWaiting returns the second in which the next message to send was published, or 0 if that is not known. If that
// message is in the store, the last one that was sent stands for it. The caller holds s.mu.
func (s *session) oldestWaiting() (published uint32) {
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		if at := x.Published(); at != 0 {
			published = at
		}
		return id != 0 // the first queued message has no identifier
	})
	return published
}

// behindNotes describes the subscribers that are falling behind, except those that are already listed.
func (b *Broker) behindNotes(listed map[*session]bool, limit int) (all []judge.Finding) {
	for s, trend := range b.backlogs.all() {
		if !trend.FallsBehind() || listed[s] || len(all) == limit {
			continue
		}
		f := trend.Finding(b.wall(b.now()))
		f.ClientID = s.ClientID()
		f.Window = b.windowOf(s)
		f.Count = s.inFlightBeforeBacklog()
		if f.Count > 0 {
			f.Address, f.User = b.registry.peer(s)
			all = append(all, f)
		}
	}
	return all
}

// inFlightBeforeBacklog returns the number of messages in flight if the client is connected and further messages wait,
// and otherwise 0.
func (s *session) inFlightBeforeBacklog() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connection() == nil || !s.hasWaiting() {
		return 0
	}
	return uint64(s.out.Send.Live())
}
