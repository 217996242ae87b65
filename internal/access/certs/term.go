package certs

import (
	"fmt"
	"time"
)

// warnBefore is how much advance warning is given before a certificate expires.
const warnBefore = 14 * 24 * time.Hour

// expiry describes when a certificate or revocation list expires, for use in warnings.
type expiry struct {
	file, what  string
	end         time.Time
	warnBefore  time.Duration // how long before the end warnings begin
	consequence string        // consequence, for the message; may be empty
}

// warning returns the warning that applies now, or "". next is when to warn again, or the zero time for never.
func (t expiry) warning(now time.Time) (text string, next time.Time) {
	at := t.end.Format(time.RFC3339) + t.consequence
	switch left := t.end.Sub(now); {
	case left < 0:
		return fmt.Sprintf("%s: %s expired at %s", t.file, t.what, at), time.Time{}
	case left >= t.warnBefore:
		return "", t.end.Add(-t.warnBefore)
	case left < 48*time.Hour:
		return fmt.Sprintf("%s: %s expires in %d hours, at %s", t.file, t.what, left/time.Hour, at), t.end
	default:
		return fmt.Sprintf("%s: %s expires in %d days, at %s", t.file, t.what, left/(24*time.Hour), at), t.end
	}
}

// warn logs the warnings of a set, and remembers when the next one is due. The caller holds mu.
func (s *Set) warn(p *snapshot) {
	warn := func(text string) { s.log.Warn("certificates", "warning", text) }
	for _, w := range p.warnings {
		warn(w)
	}
	s.due = time.Time{}
	now := time.Now()
	for _, t := range p.expiries {
		text, next := t.warning(now)
		if text != "" {
			warn(text)
		}
		s.due = earlier(s.due, next)
	}
}

// ListsEnd returns the earliest expiry time of the revocation lists, or the zero time if there is none.
func (s *Set) ListsEnd() (first time.Time) {
	ls := s.now.Load().clients.lists
	if ls == nil {
		return first
	}
	for _, of := range ls.by {
		for _, x := range of {
			first = earlier(first, x.next)
		}
	}
	return first
}

// earlier returns the earlier of two times. The zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
