package broker

import (
	"context"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// expirer ends sessions that have expired, and publishes wills whose delay is over. It keeps only the deadlines of the
// next hour in memory, and scans all sessions every half hour to find them. So a session that expires in a week costs
// no memory here.
type expirer struct {
	mu           sync.Mutex // guards the fields up to scannedUntil
	due          sess.Deadlines[*session]
	scannedUntil int64         // all deadlines until then are in due, in Unix nanoseconds
	wake         chan struct{} // buffered, for one wake-up
}

// horizon is how far ahead deadlines are kept, and scanPeriod how often the sessions are scanned.
const (
	horizon    = int64(time.Hour)
	scanPeriod = horizon / 2
)

// limitedExpiry returns the expiry interval of a session in seconds, capped by the current limits. The cap is needed
// because the session may have begun under other limits, or in another broker. A forward is never capped.
func (b *Broker) limitedExpiry(s *session, forward bool) uint32 {
	expiry := s.expiry.Load()
	if forward {
		return expiry
	}
	return sess.LimitExpiry(sess.LimitExpiry(expiry, b.options().MaxSessionExpiry), b.quotaExpiries.of(s))
}

// timers returns when an absent client's session ends and when its will is due, in Unix nanoseconds.
func (b *Broker) timers(s *session) sess.Timers {
	t := sess.Timers{End: sess.EndAt(int64(s.awaySince.Load())*1e9, 1e9, b.limitedExpiry(s, s.forward))}
	if s.liveState != nil && s.will != nil {
		t.Will = s.will.at
	}
	return t
}

// schedule adds the session's next deadline, if it is within the horizon. The caller owns the session.
func (b *Broker) schedule(s *session) {
	at := b.timers(s).Next()
	if at == 0 {
		return
	}
	e := &b.expirer
	e.mu.Lock()
	if at > max(e.scannedUntil, b.now()+scanPeriod) {
		e.mu.Unlock()
		return
	}
	first := e.due.Set(s, at)
	e.mu.Unlock()
	if first {
		e.wakeUp()
	}
}

// wakeUp makes runExpirer check the time again.
func (e *expirer) wakeUp() { wake(e.wake) }

// rescan makes runExpirer compute all deadlines again.
func (e *expirer) rescan() {
	e.mu.Lock()
	e.scannedUntil = 0
	e.mu.Unlock()
	e.wakeUp()
}

// cancel removes the session's deadline. The caller owns the session.
func (e *expirer) cancel(s *session) {
	e.mu.Lock()
	e.due.Remove(s)
	e.mu.Unlock()
}

// next removes and returns the session that is due, or returns how long to wait.
func (e *expirer) next(now int64) (s *session, wait time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, at := e.due.First()
	if s == nil {
		return nil, time.Duration(scanPeriod)
	}
	if at > now {
		return nil, time.Duration(min(at-now, scanPeriod))
	}
	e.due.Remove(s)
	return s, 0
}

// scanDeadlines schedules the sessions that are due within the horizon, once per scanPeriod.
func (b *Broker) scanDeadlines() {
	e := &b.expirer
	now := b.now()
	e.mu.Lock()
	if now < e.scannedUntil-horizon+scanPeriod {
		e.mu.Unlock()
		return
	}
	e.scannedUntil = now + horizon
	e.mu.Unlock()
	b.registry.eachLocked(func(s *session) {
		if s.owner == nil {
			b.schedule(s)
		}
	})
}

func (b *Broker) runExpirer(ctx context.Context) {
	e := &b.expirer
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		b.scanDeadlines()
		s, wait := e.next(b.now())
		if s != nil {
			b.expire(s)
			continue
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		case <-timer.C:
		}
	}
}

// expire publishes the will of a session without a connection, or ends the session, if that is due.
func (b *Broker) expire(s *session) {
	w := b.borrow()
	defer b.giveBack(w)
	// An error means that the client has reconnected, or that the session has already ended.
	_ = b.withSession(s.ClientID(), failIfMissing, func(s *session) error {
		b.runDueTimers(w, s)
		return nil
	})
}

// runDueTimers publishes the will if it is due, and ends the session if it has expired. The caller owns the session.
func (b *Broker) runDueTimers(w *worker, s *session) {
	now := w.nowNano
	timers := b.timers(s)
	will, ended := timers.Due(now)
	if will {
		switch b.publishWill(w, s, ended) {
		case Later:
			s.will.at = now + int64(time.Second)
		case Deny:
			if s.store != nil && !ended { // otherwise the will would be back after a restart
				left := s.expiry.Load()
				if end := sess.EndAt(int64(s.awaySince.Load())*1e9, 1e9, left); end != 0 {
					left = uint32((end-now)/1e9) + 1
				}
				s.store.Detach(left, false, nil, 0)
			}
		}
		s.dropIdleState()
	}
	if ended { // [MQTT-4.1.0-2]
		b.stats.SessionsExpired.Add(1)
		b.discardSession(w, s, nil)
	}
}

// expireRetained removes the retained messages that have expired, in portions.
func (b *Broker) expireRetained(ctx context.Context) {
	c := b.store.Retained("")
	for more := true; more && ctx.Err() == nil; {
		now := uint32(b.now() / 1e9)
		var gone []*packet.Publish
		more = c.Next(1024, func(_ string, m *packet.Publish) bool {
			if _, expired := m.Left(now); expired {
				gone = append(gone, m)
			}
			return true
		})
		for _, m := range gone {
			b.store.ExpireRetained(m)
		}
	}
}

// sweepMessages removes expired messages every minute.
func (b *Broker) sweepMessages(ctx context.Context) {
	for range clock.Ticks(ctx.Done(), time.Minute) {
		b.expireRetained(ctx)
		b.forgetPresence()
		if s := b.optional.sweeper; s != nil {
			s.DropExpired()
		}
	}
}

// sweepFullRetained removes expired retained messages sooner while they may take the room of new ones.
func (b *Broker) sweepFullRetained(ctx context.Context) {
	const restPerWork = 100 // so the sweeps take at most a hundredth of a processor
	var dropsBefore uint64
	for range clock.AlignedTicks(ctx.Done(), time.Second) {
		drops := b.stats.drops[DropRetainFull].Load()
		if drops == dropsBefore && !b.shape.rules().NearlyFullOfRetained(b.store.Stats()) {
			continue
		}
		dropsBefore = drops
		began := time.Now()
		b.expireRetained(ctx)
		_ = clock.Sleep(ctx, restPerWork*time.Since(began)) // the loop sees the end of ctx
	}
}
