package broker

import (
	"context"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/topic"
)

// handovers moves messages of shared subscriptions away from sessions that cannot deliver them. session.Holder decides
// which messages move. The work is done in a separate goroutine, because it may have to read the disk.
type handovers struct {
	changes atomic.Uint64 // counts the members that have come or gone
	waiting atomic.Bool   // messages may wait until a member has room
	wake    chan struct{} // buffered, for one wake-up

	mu         sync.Mutex                      // guards the fields below
	sources    map[*session]bool               // the sessions to search; false: only for offered messages
	remainders []*handover                     // the queues of ended sessions; see handover_ended.go
	groups     map[*route.Group[*session]]bool // the groups whose absent members have to be searched
}

func (h *handovers) init() {
	h.wake = make(chan struct{}, 1)
	h.sources = map[*session]bool{}
	h.groups = map[*route.Group[*session]]bool{}
}

func (h *handovers) wakeUp() { wake(h.wake) }

// left is called after a member has disconnected or unsubscribed.
func (h *handovers) left(s *session) {
	h.changes.Add(1)
	h.check(s)
}

func (h *handovers) check(s *session) {
	h.mu.Lock()
	h.sources[s] = true
	h.mu.Unlock()
	h.wakeUp()
}

// recheck is called after the group member s was given a message. It schedules a handover if another member may turn
// out to be a better choice.
//
// The parameter changes is the value that h.changes had before s was chosen, and reveals whether members have changed
// since then. sawFull is true if another member was skipped because its queue was full.
func (h *handovers) recheck(s *session, changes uint64, sawFull bool) {
	if h.changes.Load() != changes {
		h.check(s)
	} else if sawFull && s.load.Load() == route.Offline {
		h.offer(s)
	}
}

// offer schedules a handover that moves the messages of s once a connected member has room. The queue of s is not
// searched until then.
func (h *handovers) offer(s *session) {
	h.mu.Lock()
	if !h.sources[s] {
		h.sources[s] = false
	}
	h.mu.Unlock()
	h.wakeUp()
}

// joined schedules handovers from the absent members of g. It is called when a member has connected or subscribed, or
// has gained access rights. g may be nil.
func (h *handovers) joined(g *route.Group[*session]) {
	h.changes.Add(1)
	if g == nil || !g.Durable() {
		return
	}
	h.mu.Lock()
	h.groups[g] = true
	h.mu.Unlock()
	h.wakeUp()
}

// roomFreed resumes the handovers that wait for room. It is called when the queue of a member has become empty.
func (h *handovers) roomFreed() {
	if h.waiting.Load() {
		h.wakeUp()
	}
}

// takeWork adds all sessions that are scheduled for a handover to the given map, and clears the schedule.
func (h *handovers) takeWork(sources map[*session]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(sources, h.sources)
	for g := range h.groups {
		for _, sub := range g.Members() {
			if sub.To.load.Load() == route.Offline {
				sources[sub.To] = true
			}
		}
	}
	h.sources = map[*session]bool{}
	h.groups = map[*route.Group[*session]]bool{}
}

// idlePause is how long runHandovers sleeps after it has found no member with room. Without the pause, busy members
// would wake it constantly.
const idlePause = 5 * time.Millisecond

func (b *Broker) runHandovers(ctx context.Context) {
	h := &b.handovers
	sources := map[*session]bool{} // false: the session has only offered messages left
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		b.continueRemainder(ctx)
		h.waiting.Store(true)
		h.takeWork(sources)
		moved := false
		room := map[*route.Group[*session]]groupRoom{}
		for s, fresh := range sources {
			x := handover{from: s, room: room, onlyOffers: !fresh}
			b.handOn(ctx, &x)
			moved = moved || x.moved
			sources[s] = false
			if !x.blocked {
				delete(sources, s)
			}
		}
		h.waiting.Store(len(sources) > 0)
		switch {
		case len(sources) == 0:
		case moved: // the members may have sent what they got
			h.wakeUp()
		case clock.Sleep(ctx, idlePause) != nil:
			return
		}
	}
}

func (b *Broker) handOn(ctx context.Context, x *handover) {
	for !x.finished && !x.from.ended() && ctx.Err() == nil {
		b.stepInBackground(ctx, x)
	}
}

// stepInBackground runs one step of a handover, and then waits if the store is behind with its writes.
func (b *Broker) stepInBackground(ctx context.Context, x *handover) {
	w := b.borrow() // for one step, so that the members get their messages meanwhile
	x.step(w)
	b.giveBack(w)
	written := make(commitSignal, 1)
	if e := b.optional.buffering; e != nil && !x.finished && e.Behind(b.options().partialBytes()/storeShare, written) {
		select {
		case <-written:
		case <-ctx.Done():
		}
	}
}

// commitSignal gets a value when the store has committed.
type commitSignal chan struct{}

// Done implements store.Completer.
func (c commitSignal) Done(uint64, error) { wake(c) }

// Delayed implements store.DelayObserver. A full disk does not end the wait.
func (commitSignal) Delayed(uint64) {}

// joinedGroups tells the handovers about all shared subscriptions of a connected session. Only the owner may call it.
func (b *Broker) joinedGroups(s *session) {
	for _, g := range b.groupsOf(s.subs.All()) {
		b.handovers.joined(g)
	}
}

// groupsOf returns the shared subscriptions among subs.
func (b *Broker) groupsOf(subs []sess.Subscription) (groups []*route.Group[*session]) {
	for i := range subs {
		if !isShared(subs[i].Filter()) {
			continue
		}
		f, _ := topic.ParseFilter(subs[i].Filter()) // it has been parsed before
		if g := b.table.Group(f); g != nil {
			groups = append(groups, g)
		}
	}
	return groups
}

func isShared(filter string) bool { return strings.HasPrefix(filter, "$share/") }
