package disk

import (
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A sync writes whole pages, however small the change, and that wears out an SD card. So changes that no one waits for
// stay in the open group. Any commit takes them along, and the disk never has a later change without the earlier ones.

// maxPostponed limits the memory of the messages that wait for Options.SaveInterval.
const maxPostponed = 1 << 20

// never is the delay of a group without changes.
const never time.Duration = math.MaxInt64

// saveWithin makes tick commit and sync the group in this time, or with its next turn.
func (g *group) saveWithin(d time.Duration) { g.delay = min(g.delay, d) }

// postpone is requestCommit for changes that no one waits for. The caller holds mu.
func (e *Engine) postpone() {
	g := e.open
	if e.o.SaveInterval <= 0 || g.bytes+g.retainedBytes > maxPostponed || len(g.entries) >= segSize {
		e.requestCommit(nil, 0)
	}
	g.saveWithin(e.o.SaveInterval)
}

// tick commits and syncs pending changes that no caller waits for. Without a sync they could stay in a buffer of the
// process for ever.
func (e *Engine) tick() {
	for range clock.Ticks(e.life.Done(), time.Second) {
		e.mu.Lock()
		g := e.open
		g.delay -= time.Second
		g.flush = e.unsynced || g.delay < time.Second || g.awaitedByForward()
		g.due = g.due || g.flush || len(e.dead) > 0
		e.mu.Unlock()
		e.commitDue.Signal()
	}
}

// awaitedByForward reports whether the group has a message that a forward has not passed on yet. It must not stay in
// memory for longer than a second.
func (g *group) awaitedByForward() bool {
	return slices.ContainsFunc(g.entries, func(x entry) bool { return x.live > 0 && x.m.Note() != nil })
}

// AwaitCommit implements store.Committer.
func (e *Engine) AwaitCommit(lsn uint64, c store.Completer) (done bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	g := e.open
	switch {
	case e.err == nil && e.written >= lsn:
		return true
	case e.err != nil || lsn < g.first || !g.awaitedByForward():
		e.requestCommit(c, 0)
	default:
		g.waiters, g.sync = append(g.waiters, note{c: c}), true
		g.saveWithin(time.Second)
	}
	return false
}

// saveRetained makes the group write the retained message of a topic, or delete it if m is nil. Only the last change
// of each topic is written.
func (g *group) saveRetained(topic []byte, m *packet.Publish) {
	if g.retained == nil {
		g.retained = map[string]*packet.Publish{}
	}
	if old, changed := g.retained[string(topic)]; !changed {
		g.retainedBytes += int64(len(topic)) + entryCost
	} else if old != nil {
		g.retainedBytes -= store.MessageSize(old)
	}
	if g.retained[string(topic)] = m; m != nil {
		g.retainedBytes += store.MessageSize(m)
	}
}

// savePostponed waits until all changes so far are committed, unless the disk has no room for them.
func (e *Engine) savePostponed() {
	var p pending
	p.moved.L = &p.mu
	e.mu.Lock()
	if !e.stuck() {
		p.begin(1)
		e.requestCommit(&p, 1)
	}
	e.mu.Unlock()
	_ = p.wait(0) // what was acknowledged is on the disk all the same
}
