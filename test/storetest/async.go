package storetest

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Engine delays the completions of another engine. See Async.
type Engine struct {
	store.Tracker // of inner
	inner         store.Engine

	mu     sync.Mutex // guards the fields below
	wake   sync.Cond
	rng    *rand.Rand
	jobs   []func() // pending completions and answers
	busy   int      // number of running jobs
	made   uint64   // number of jobs so far
	paused bool
	closed bool
	over   chan struct{} // closed when run has returned
}

// Async wraps an engine. Calls take effect at once, but completions, answers to Claim and calls of Ready are delayed.
// Another goroutine delivers them in a random order, which depends on seed and on the scheduling. Close delivers
// everything that is still pending.
func Async(inner store.Engine, seed uint64) *Engine {
	e := &Engine{Tracker: inner, inner: inner, rng: rand.New(rand.NewPCG(seed, 1)), over: make(chan struct{})}
	e.wake.L = &e.mu
	go e.run()
	return e
}

// Pause holds back delayed completions until Continue or Close. Step can still deliver them one at a time.
func (e *Engine) Pause() { e.set(func() { e.paused = true }) }

// Continue ends a pause.
func (e *Engine) Continue() { e.set(func() { e.paused = false }) }

// Step delivers one delayed completion in the caller's goroutine. It returns false if none is pending.
func (e *Engine) Step() bool {
	e.mu.Lock()
	job := e.pick()
	if job != nil {
		e.busy++
	}
	e.mu.Unlock()
	if job == nil {
		return false
	}
	job()
	e.set(func() { e.busy-- })
	return true
}

// Idle reports whether nothing is pending.
func (e *Engine) Idle() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.jobs) == 0 && e.busy == 0
}

// Made returns the number of completions and answers so far.
func (e *Engine) Made() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.made
}

func (e *Engine) set(f func()) {
	e.mu.Lock()
	f()
	e.mu.Unlock()
	e.wake.Broadcast()
}

func (e *Engine) run() {
	defer close(e.over)
	for {
		e.mu.Lock()
		for !e.closed && (e.paused || len(e.jobs) == 0) {
			e.wake.Wait()
		}
		closed := e.closed
		e.mu.Unlock()
		for range 3 { // so that there are several to choose from
			runtime.Gosched()
		}
		if !e.Step() && closed {
			return
		}
	}
}

// pick removes a random pending job and returns it, or returns nil if none is pending. The caller holds mu.
func (e *Engine) pick() (job func()) {
	n := len(e.jobs)
	if n == 0 {
		return nil
	}
	i := e.rng.IntN(n)
	job = e.jobs[i]
	e.jobs[i] = e.jobs[n-1]
	e.jobs[n-1] = nil
	e.jobs = e.jobs[:n-1]
	return job
}

func (e *Engine) later(job func()) {
	e.set(func() {
		e.jobs = append(e.jobs, job)
		e.made++
	})
}

// late delays the completion of a call.
type late struct {
	e *Engine
	c store.Completer
}

func (l late) Done(tok uint64, err error) { l.e.later(func() { l.c.Done(tok, err) }) }

// Publish implements store.Engine.
func (e *Engine) Publish(m *packet.Publish, to []store.Target, in store.Inbound, c store.Completer, tok uint64) (done bool, err error) {
	own := make([]store.Target, len(to))
	for i, t := range to {
		t.To = t.To.(*handle).inner
		own[i] = t
	}
	if h, ok := in.From.(*handle); ok {
		in.From = h.inner
	}
	if h, ok := in.WillOf.(*handle); ok {
		in.WillOf = h.inner
	}
	if o := in.Replaces; o != nil {
		in.Replaces = &store.Original{Session: o.Session.(*handle).inner, LSN: o.LSN}
	}
	l := late{e, c}
	switch done, err := e.inner.Publish(m, own, in, l, tok); {
	case err == store.ErrMemberEnded:
		return true, err
	case done:
		l.Done(tok, err)
	}
	return false, nil
}

// HandOn implements store.Engine.
func (e *Engine) HandOn(from store.Session, moves []store.Move) {
	HandOnUnwrapped(e.inner, from, moves, func(s store.Session) store.Session { return s.(*handle).inner })
}

// HandOnUnwrapped implements HandOn for an engine that wraps inner. It unwraps the sessions, calls inner.HandOn, and
// copies the results to moves.
func HandOnUnwrapped(inner store.Engine, from store.Session, moves []store.Move, unwrap func(store.Session) store.Session) {
	if from != nil {
		from = unwrap(from)
	}
	own := slices.Clone(moves)
	for i := range own {
		if to := &own[i].To; to.To != nil {
			to.To = unwrap(to.To)
		}
	}
	inner.HandOn(from, own)
	for i := range own {
		moves[i].Done = own[i].Done
	}
}

// Claim implements store.Engine.
func (e *Engine) Claim(r store.ClaimRequest, s store.Sink) { e.inner.Claim(r, lateSink{e, s}) }

// lateSink delays the answers of the inner engine.
type lateSink struct {
	e *Engine
	s store.Sink
}

func (l lateSink) Claimed(s store.Session, st *store.State, err error) {
	if s != nil {
		s = &handle{l.e, s}
	}
	l.e.later(func() { l.s.Claimed(s, st, err) })
}

func (l lateSink) Ready() { l.e.later(l.s.Ready) }

// Retained implements store.Engine.
func (e *Engine) Retained(filter string) *route.Cursor[*packet.Publish] {
	return e.inner.Retained(filter)
}

// RetainedMessage implements store.Engine.
func (e *Engine) RetainedMessage(name string) *packet.Publish { return e.inner.RetainedMessage(name) }

// RetainedLevels implements store.Engine.
func (e *Engine) RetainedLevels(above, after string, limit int) []route.Level[*packet.Publish] {
	return e.inner.RetainedLevels(above, after, limit)
}

// RetainedLevel implements store.Engine.
func (e *Engine) RetainedLevel(name string) route.Level[*packet.Publish] {
	return e.inner.RetainedLevel(name)
}

// ExpireRetained implements store.Engine.
func (e *Engine) ExpireRetained(m *packet.Publish) { e.inner.ExpireRetained(m) }

// Recover implements store.Engine.
func (e *Engine) Recover(yield func(*store.StoredSession) bool) error {
	return e.inner.Recover(func(st *store.StoredSession) bool {
		st.Session = &handle{e, st.Session}
		return yield(st)
	})
}

// Stats implements store.Engine.
func (e *Engine) Stats() store.Stats { return e.inner.Stats() }

// Close implements store.Engine.
func (e *Engine) Close(ctx context.Context) error {
	e.set(func() { e.closed = true })
	select {
	case <-e.over:
	case <-ctx.Done():
	}
	return e.inner.Close(ctx)
}

// handle is a session with delayed completions.
type handle struct {
	e     *Engine
	inner store.Session
}

func (h *handle) call(c store.Completer, tok uint64, f func(c store.Completer) (done bool)) (done bool) {
	l := late{h.e, c}
	if f(l) {
		l.Done(tok, nil)
	}
	return false
}

// Subscribe implements store.Session.
func (h *handle) Subscribe(subs []store.Sub, c store.Completer, tok uint64) (done bool) {
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.Subscribe(subs, c, tok) })
}

// Unsubscribe implements store.Session.
func (h *handle) Unsubscribe(filters []string, c store.Completer, tok uint64) (done bool) {
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.Unsubscribe(filters, c, tok) })
}

// RetainedQueued implements store.Session.
func (h *handle) RetainedQueued(sub store.Sub) { h.inner.RetainedQueued(sub) }

// RecordPublish implements store.Session.
func (h *handle) RecordPublish(lsn uint64, id uint16, c store.Completer, tok uint64) (done bool) {
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.RecordPublish(lsn, id, c, tok) })
}

// RecordUnacknowledged implements store.Session.
func (h *handle) RecordUnacknowledged(lsn uint64, id, rank uint16) {
	h.inner.RecordUnacknowledged(lsn, id, rank)
}

// RecordPubrec implements store.Session.
func (h *handle) RecordPubrec(id uint16, f outcome.Fate, c store.Completer, tok uint64) (done bool) {
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.RecordPubrec(id, f, c, tok) })
}

// RecordPubrel implements store.Session.
func (h *handle) RecordPubrel(id uint16, c store.Completer, tok uint64) (done bool) {
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.RecordPubrel(id, c, tok) })
}

// Next implements store.Session.
func (h *handle) Next(buf []store.Delivery, now uint32) (n int, more bool) {
	return h.inner.Next(buf, now)
}

// QueueRetained implements store.Session.
func (h *handle) QueueRetained(name string, t store.Target) bool {
	return h.inner.QueueRetained(name, t)
}

// Ack implements store.Session.
func (h *handle) Ack(lsn ...uint64) { h.inner.Ack(lsn...) }

// Settle implements store.Session.
func (h *handle) Settle(lsn uint64, f outcome.Fate) { h.inner.Settle(lsn, f) }

// Detach implements store.Session.
func (h *handle) Detach(expiry uint32, armed bool, c store.Completer, tok uint64) (done bool) {
	if c == nil {
		return h.inner.Detach(expiry, armed, nil, 0)
	}
	return h.call(c, tok, func(c store.Completer) bool { return h.inner.Detach(expiry, armed, c, tok) })
}

// SharedDeliveries implements store.Session.
func (h *handle) SharedDeliveries(want func(uint32) bool, from uint64) ([]store.Delivery, uint64) {
	return h.inner.SharedDeliveries(want, from)
}

// Leave implements store.Session.
func (h *handle) Leave() { h.inner.Leave() }

// SetQuota implements store.Session.
func (h *handle) SetQuota(q session.Quota) { h.inner.SetQuota(q) }

// Quota implements store.Session.
func (h *handle) Quota() session.Quota { return h.inner.Quota() }

// Identify implements store.Session.
func (h *handle) Identify(c store.Connection) { h.inner.Identify(c) }

// Tail implements store.Session.
func (h *handle) Tail() uint64 { return h.inner.Tail() }

// End implements store.Session.
func (h *handle) End(c store.Completer, tok uint64) (shared []store.Delivery, done bool) {
	if c == nil {
		return h.inner.End(nil, 0)
	}
	done = h.call(c, tok, func(c store.Completer) (done bool) {
		shared, done = h.inner.End(c, tok)
		return done
	})
	return shared, done
}

// Queued implements store.Session.
func (h *handle) Queued() (messages, bytes int) { return h.inner.Queued() }
