package disk

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// watchEvery is the interval between checks of the free disk space. After reportAfter, publishers are notified that
// their group is waiting for space.
const (
	watchEvery  = time.Second
	reportAfter = 2 * time.Second
)

// watch checks the free disk space and logs when the disk becomes full, and when it has room again.
func (e *Engine) watch() {
	t := time.NewTimer(clock.Aligned(watchEvery))
	defer t.Stop()
	blocked := false
	for reported := false; ; {
		s := e.space
		if !e.failed.Load() { // otherwise the directory may have been replaced
			s.update()
			if full := s.full.Load(); full != reported {
				reported = full
				e.logFull(full, &blocked)
			}
		}
		select {
		case <-e.life.Done():
			return
		case <-t.C:
			t.Reset(clock.Aligned(watchEvery))
			if err := e.dirCheck.check(e.o.FS, e.o.Dir); err != nil && !e.failed.Load() {
				e.fail(err)
			}
			e.reportDelays()
			e.tidy(time.Now())
		case <-s.wakeWatch:
		}
	}
}

// logFull logs that the store has begun to reject messages or, if full is false, that it accepts them again. Between
// calls, *blocked remembers whether the cause was something other than a full disk, so that both log lines name the
// same cause.
func (e *Engine) logFull(full bool, blocked *bool) {
	s := e.space
	cause := s.cause.Load()
	switch {
	case full && cause != nil:
		*blocked = true
		e.log.Error("data directory cannot be written; durable messages are rejected", "dir", e.o.Dir, "err", (*cause).Error())
	case full:
		*blocked = false
		e.log.Error("disk is full; durable messages are rejected unless their subscribers are connected and keep up",
			append([]any{"dir", e.o.Dir}, s.whyFull()...)...)
	case *blocked:
		e.log.Info("data directory can be written again; durable messages are accepted", "dir", e.o.Dir)
	default:
		e.log.Info("disk has free space again; durable messages are accepted", "dir", e.o.Dir, "free", s.free.Load())
	}
}

// whyFull returns the attributes for the log line about a full disk. After a failed write it omits the free space,
// which would mislead because it includes the released reserve and anything deleted since.
func (s *space) whyFull() []any {
	if free := s.free.Load(); free >= 0 && free < s.minFree {
		return []any{"free", free, "min_free", s.minFree}
	}
	return []any{"why", "a write has failed for lack of space", "bytes_to_free", max(s.short.Load(), 0)}
}

// reportDelays notifies the callers that wait for a group which has not found free space for a while. It is called
// once a second.
func (e *Engine) reportDelays() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil && e.space.log.Load() > 0 {
		e.stopWaitingForHistory()
	}
	commitPending := e.err == nil && e.committing != nil
	e.stalled = commitPending && e.space.full.Load() && time.Since(e.sealed) >= reportAfter
	if !e.stalled {
		return
	}
	for _, g := range []*group{e.committing, e.open} {
		for i := range g.entries {
			e.reportDelay(g.entries[i].c, g.entries[i].tok)
		}
		for _, w := range g.waiters {
			e.reportDelay(w.c, w.tok)
		}
	}
}

func (e *Engine) reportDelay(c store.Completer, tok uint64) {
	if _, ok := c.(store.DelayObserver); ok {
		e.notes = append(e.notes, note{c: c, tok: tok, delayed: true})
		e.notesReady.Signal()
	}
}

// stuck reports whether nothing can be committed: the disk is full, and the reserve is used up. The caller holds mu.
func (e *Engine) stuck() bool { return e.stalled || e.space.log.Load() > 0 }

// writeError returns the reason why sessions and subscriptions cannot be stored, or nil if they can. A nearly full disk
// is no such reason, because these records are small and the remaining space is reserved for them. The caller holds mu.
func (e *Engine) writeError() error {
	switch {
	case e.err != nil:
		return e.err
	case e.closing:
		return ErrClosed
	case e.stuck():
		return e.space.refusal()
	}
	return nil
}

// refusal returns the error with which writes are currently rejected: ErrFull for a full disk, and ErrBlocked for any
// other cause.
func (s *space) refusal() error {
	if s.cause.Load() != nil {
		return store.ErrBlocked
	}
	return store.ErrFull
}

// rejectIfStuck completes the call c with an error if commits are blocked, and reports whether it did. The caller holds
// mu.
func (e *Engine) rejectIfStuck(c store.Completer, tok uint64) bool {
	if e.err != nil || !e.stuck() {
		return false
	}
	e.notes = append(e.notes, note{c: c, tok: tok, err: e.space.refusal()})
	e.notesReady.Signal()
	return true
}

// noRoom reports whether m must be rejected because the disk is full. The caller holds mu.
//
// Two kinds of message are still accepted on a full disk. The first removes a retained message, and so frees space. The
// second is a QoS 1 or 2 message whose subscribers keep up, which needs space only briefly. The second exception ends
// when a write fails.
func (e *Engine) noRoom(m *packet.Publish, to []store.Target, in store.Inbound) bool {
	switch {
	case !e.space.full.Load():
		e.allowance.Reset()
		return false
	case len(to) == 0 && in.From == nil && len(m.Payload()) == 0:
		return e.stuck() && m.QoS() > 0
	case m.QoS() == 0 || e.space.exhausted.Load() || e.stuck():
		return true
	}
	size := int(store.WholeSize(m))
	return (m.Retain() && !e.mayRetain(m)) || slices.ContainsFunc(to, func(t store.Target) bool { return !t.To.(*queue).keepsUp(size) })
}

// keepsUp reports whether the client is connected, and is likely to acknowledge a message of this size soon.
func (q *queue) keepsUp(size int) bool {
	if q.sink() == nil {
		return q.ended
	}
	messages := q.n()
	bytes := q.bytes()
	for _, x := range q.w.handedOut[q.w.begin:] {
		if !x.done {
			messages++
			bytes += int(q.e.wholeSize(x.ref))
		}
		if messages >= session.KeepsUpMessages {
			break
		}
	}
	return session.KeepsUp(messages, bytes, size)
}

// mayRetain reports whether a full disk has room for a retained message. The caller holds mu.
func (e *Engine) mayRetain(m *packet.Publish) bool {
	return e.allowance.Covers(m, e.RetainedMessage(string(m.Topic())))
}

// refuse rejects a message because the disk is full. A QoS 0 publisher cannot be told and will not resend, so its
// message is still retained if retain is set. If there is no room even for that, the topic's outdated retained message
// is removed. The caller holds mu.
func (e *Engine) refuse(m *packet.Publish, targets int, retain bool) error {
	if m.QoS() > 0 || !retain {
		return e.space.refusal()
	}
	if e.mayRetain(m) {
		e.allowance.Charge(m, e.RetainedMessage(string(m.Topic())))
		e.retain(m)
	} else {
		e.unretain(m.Topic())
		e.later.lost = append(e.later.lost, loss{"", m, store.DiskFull})
	}
	e.postpone()
	if targets == 0 {
		return nil
	}
	return e.space.refusal()
}

// health returns the state for Stats. The caller holds mu.
func (e *Engine) health() store.Health {
	switch {
	case e.failed.Load():
		return store.Failed
	case e.space.full.Load():
		return store.Full
	}
	return store.Healthy
}

// healthError returns the error behind the engine's state, or nil if the engine is healthy or the disk is merely full.
// The caller holds mu.
func (e *Engine) healthError() error {
	if e.failed.Load() {
		return e.fault
	}
	if err := e.space.cause.Load(); err != nil && e.space.full.Load() {
		return *err
	}
	return nil
}

// syncFailed is called after every failed sync: the contents of the disk are unknown from then on. The caller may hold
// locks of the database.
func (e *Engine) syncFailed(err error) {
	if e.opened.Load() { // otherwise Open returns an error
		go e.fail(err)
	}
}
