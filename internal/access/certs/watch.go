package certs

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	settleTime    = time.Second // changed files are read when they have not changed again for this time
	checkInterval = time.Hour   // time between two checks if the files are not watched
)

// Watch follows the files until ctx is done. It reloads the set when they have changed and are no longer being
// written. After an error it tries again at each check. It also renews the keys for session tickets, and removes
// expired OCSP responses.
func (s *Set) Watch(ctx context.Context) {
	s.mu.Lock()
	wait := s.interval()
	s.mu.Unlock()
	for clock.Sleep(ctx, clock.Aligned(wait)) == nil {
		wait = s.check()
	}
}

// interval returns the time until the next check. The caller holds mu.
func (s *Set) interval() time.Duration {
	if s.o.Interval <= 0 {
		return checkInterval
	}
	return min(s.o.Interval, checkInterval)
}

// check rotates ticket keys, logs warnings and reloads changed files as needed. It returns the delay until the next
// check.
func (s *Set) check() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	p := s.now.Load()
	rotate := now.Sub(p.keyCreated) >= keyLife
	if rotate {
		s.rotateKeys(now)
	}
	if rotate || (!s.due.IsZero() && now.After(s.due)) {
		s.warn(p) // once a day, and for new warnings
	}
	if s.o.Interval > 0 && s.seen.Differs() {
		for _, f := range s.seen {
			f.Read()
		}
		s.changed = true
		return min(settleTime, s.interval())
	}
	stapleExpired := !p.until.IsZero() && now.After(p.until)
	if s.changed || (s.faulty.Load() && s.o.Interval > 0) || stapleExpired {
		_ = s.reload(s.changed, s.log) // it logs errors itself
	}
	return s.interval()
}
