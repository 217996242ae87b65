//go:build conformance

package conformance

import "time"

// A busy machine can delay any step of a case. So a case takes the time before an interval of the server can begin,
// and after it has seen the effect. It demands only what follows from these two times.

// inTime runs a case that has to act within an interval of the server. The case returns false if its own clock shows
// that it was too late to judge the server. It then runs with twice the interval, and with new names.
func (e *env) inTime(seconds uint32, run func(e *env, seconds uint32) bool) {
	e.Helper()
	for ; !run(&env{T: e.T, v: e.v, began: time.Now(), prefix: e.unique() + "x"}, seconds); seconds *= 2 {
		if 2*duration(seconds) > patience/2 {
			e.Fatalf("too late even for an interval of %d s", seconds)
		}
		e.Logf("too late for an interval of %d s", seconds)
	}
}

func duration(seconds uint32) time.Duration { return time.Duration(seconds) * time.Second }

// wantExpiry checks what is left of a Message Expiry Interval of 100 s. The message has waited for at least some
// seconds, and was published after a time. A server may count whole seconds.
func (e *env) wantExpiry(p *packet, waited uint32, after time.Time) {
	e.Helper()
	least := 99 - int(time.Since(after)/time.Second)
	most := 100 - int(waited)
	if left := int(p.number(pMessageExpiry, 0)); left < least || left > most {
		e.Errorf("got %s, want an expiry of %d to %d s", p, least, most)
	}
}
