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

// handovers moves messages of shared subscriptions away from sessions that cannot deliver them. Package session decides
// which: see Holder. A goroutine does the work, because it may have to read the disk.
type handovers struct {
	changes atomic.Uint64 // counts the members that have come or gone
	waiting atomic.Bool   // messages may wait until a member has room
	wake    chan struct{} // buffered, for one wake-up

	mu         sync.Mutex
	holders    map[*session]bool               // false: only its offered messages have to move
	remainders []*handover                     // see handover_ended.go
	groups     map[*route.Group[*session]]bool // all their absent members are holders
}

func (h *handovers) init() {
	h.wake, h.holders, h.groups = make(chan struct{}, 1), map[*session]bool{}, map[*route.Group[*session]]bool{}
}

func (h *handovers) wakeUp() { wake(h.wake) }

// left is called after a member has disconnected or unsubscribed.
func (h *handovers) left(s *session) {
	h.changes.Add(1)
	h.check(s)
}

func (h *handovers) check(s *session) {
	h.mu.Lock()
	h.holders[s] = true
	h.mu.Unlock()
	h.wakeUp()
}

// recheck is called after a member has got a message. changes is from before it was chosen, and sawFull means that it
// was chosen because another one had no room.
func (h *handovers) recheck(s *session, changes uint64, sawFull bool) {
	if h.changes.Load() != changes {
		h.check(s)
	} else if sawFull && s.load.Load() == route.Offline {
		h.offer(s)
	}
}

// offer is check for a session whose messages only move when a member has room. Its queue is not searched until then.
func (h *handovers) offer(s *session) {
	h.mu.Lock()
	if !h.holders[s] {
		h.holders[s] = false
	}
	h.mu.Unlock()
	h.wakeUp()
}

// joined is called after a member has connected or subscribed, or may read more than before. g may be nil.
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

// roomFreed is called when nothing waits for a member any more.
func (h *handovers) roomFreed() {
	if h.waiting.Load() {
		h.wakeUp()
	}
}

// takeWork adds the sessions that have to be checked to holders.
func (h *handovers) takeWork(holders map[*session]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(holders, h.holders)
	for g := range h.groups {
		for _, sub := range g.Members() {
			if sub.To.load.Load() == route.Offline {
				holders[sub.To] = true
			}
		}
	}
	h.holders, h.groups = map[*session]bool{}, map[*route.Group[*session]]bool{}
}

// idlePause is how long the goroutine rests after it has found no room. Any busy member wakes it.
const idlePause = 5 * time.Millisecond

func (b *Broker) runHandovers(ctx context.Context) {
	h, holders := &b.handovers, map[*session]bool{} // false: only its offered messages are left
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		b.continueRemainder(ctx)
		h.waiting.Store(true)
		h.takeWork(holders)
		moved := false
		room := map[*route.Group[*session]]groupRoom{}
		for s, fresh := range holders {
			x := handover{from: s, room: room, onlyOffers: !fresh}
			b.handOn(ctx, &x)
			moved = moved || x.moved
			holders[s] = false
			if !x.blocked {
				delete(holders, s)
			}
		}
		h.waiting.Store(len(holders) > 0)
		switch {
		case len(holders) == 0:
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

// stepInBackground takes one step, and waits if the store has much to write.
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
