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

// saveWithin schedules the group to be committed and synced within d, or at the next tick if d is shorter than that.
func (g *group) saveWithin(d time.Duration) { g.delay = min(g.delay, d) }

// postpone schedules a commit within SaveInterval, for changes that no caller waits for. It requests the commit at once
// if the open group has grown too large. The caller holds mu.
func (e *Engine) postpone() {
	g := e.open
	if e.o.SaveInterval <= 0 || g.bytes+g.retainedBytes > maxPostponed || len(g.entries) >= segSize {
		e.requestCommit(nil, 0)
	}
	g.saveWithin(e.o.SaveInterval)
}

// Behind implements store.Buffering. A limit below maxPostponed is raised to maxPostponed.
func (e *Engine) Behind(limit int64, c store.DelayObserver) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	bytes := e.open.bytes + e.open.retainedBytes
	if g := e.committing; g != nil {
		bytes += g.bytes + g.retainedBytes
	}
	return bytes > max(limit, maxPostponed) && e.writeError() == nil && e.requestCommit(c, 0)
}

// tick commits and syncs pending changes that no caller waits for. Without a sync they could stay in a buffer of the
// process for ever.
func (e *Engine) tick() {
	for range clock.AlignedTicks(e.life.Done(), time.Second) {
		e.mu.Lock()
		g := e.open
		g.delay -= time.Second
		awaited := e.awaitedByDestination(g)
		g.flush = g.flush || e.unsynced || g.delay < time.Second || awaited
		g.lazy = g.lazy || (!g.due && awaited)
		g.due = g.due || g.flush || len(e.dead) > 0
		e.wakeHistory()
		e.unlock()
		e.commitDue.Signal()
	}
}

// awaitedByForward reports whether the group has a message that a forward has not passed on yet.
func (g *group) awaitedByForward() bool {
	return slices.ContainsFunc(g.entries, func(x entry) bool { return x.live > 0 && x.m.Note() != nil })
}

// awaitedByDestination reports whether g has a message that a bridge or a sink has not passed on yet. Such a message
// must be committed within a second. The history does not count: it keeps all its messages queued for up to an hour, so
// they are postponed like any other queued message.
func (e *Engine) awaitedByDestination(g *group) bool {
	history := e.history()
	for i, x := range g.entries {
		if x.live == 0 || x.m.Note() == nil {
			continue
		}
		for _, t := range g.targets[x.t0:x.t1] {
			if t.q != history && e.o.Forwards.MaxQueued(t.q.ClientID()) > 0 && t.q.floor() <= g.first+uint64(i) {
				return true
			}
		}
	}
	return false
}

// A sync writes pages of pageSize. Pebble puts a header before each record of its log, which is shorter in the first
// log of a database.
const (
	pageSize                = 4 << 10
	shortHeader, longHeader = 11, 19
)

// pager adds padding to Pebble's log to reduce the writes to the disk. Syncing a group that crosses a page boundary
// writes two pages. So a group of steady traffic may be padded, to make the next group start on a new page. Only
// the committing goroutine uses the pager.
type pager struct {
	begin, size int64 // where the last record began in the log, and its size without the header
	header      int64 // as last seen; 0: unknown
}

// fill pads g to the end of its log page if another group of the same size would not fit in the rest of that page. The
// padding is thus smaller than g, and at most doubles the log. Only groups that have waited are padded.
//
// logEnd is the log offset at which g is expected to begin. A wrong value only costs an extra page.
func (p *pager) fill(g *group, logEnd int64) {
	if header := logEnd - p.begin - p.size; header == shortHeader || header == longHeader {
		p.header = header
	}
	hasWaited := g.lazy || g.gathers
	size := p.header + int64(g.batch.Len())
	if room := -(logEnd + size) & (pageSize - 1); hasWaited && p.header > 0 && room < size {
		const limit = 127 // bytes whose length takes one byte
		var zeros [limit]byte
		for ; room >= 2; room = -(logEnd + p.header + int64(g.batch.Len())) & (pageSize - 1) {
			n := min(room-2, limit)
			if room-2-n == 1 { // no padding is that short
				n--
			}
			_ = g.batch.LogData(zeros[:n], nil) // it cannot fail
		}
	}
	p.begin = logEnd
	p.size = int64(g.batch.Len())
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
		g.waiters = append(g.waiters, note{c: c})
		g.sync = true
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
		g.retainedBytes -= store.WholeSize(old)
	}
	g.retained[string(topic)] = m
	if m != nil {
		g.retainedBytes += store.WholeSize(m)
	}
}

// SavePostponed implements store.Committer.
func (e *Engine) SavePostponed() {
	var p pending
	p.moved.L = &p.mu
	e.mu.Lock()
	if e.err == nil && !e.stuck() { // a closed engine would never answer
		p.begin(1)
		e.requestCommit(&p, 1)
	}
	e.mu.Unlock()
	_ = p.wait(0) // what was acknowledged is on the disk all the same
}

// postponePresence reports whether the commit of a presence message may wait, and notes an "online" for CommitPresence.
// The caller holds mu.
//
// An "offline" waits only together with its "online". Otherwise a crash would make the connection seem to last until
// the next start. On a full disk an "online" does not wait, because CommitPresence could delay a subscriber for long.
func (e *Engine) postponePresence(m *packet.Publish) bool {
	if !store.SaysOnline(m) {
		return e.open.retained[string(m.Topic())] != nil
	}
	if e.space.full.Load() || e.stuck() {
		return false
	}
	e.open.postponedOnline = true
	return true
}

// CommitPresence implements store.Committer.
func (e *Engine) CommitPresence(c store.Completer) (done bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	uncommitted := e.open.postponedOnline || (e.committing != nil && e.committing.postponedOnline)
	if uncommitted {
		e.requestCommit(c, 0)
	}
	return !uncommitted
}
