package forward

import (
	"errors"
	"slices"
	"time"
)

// An error that is not about the message, such as a timeout or the status 502, usually passes by itself. Test messages
// would mislead meanwhile: they may reach another backend, or just fit into a rate limit. So all messages first wait in
// order, and blame.go hears of the error only if it lasts.

const (
	// outageWait is how long all messages wait.
	outageWait = time.Minute
	// outageGap ends an outage whose error has not recurred. Until then, a device whose messages always cause the
	// error does not make the others wait again.
	outageGap = 2 * time.Minute
)

// RateLimited is the code of a Transient error that holds for all messages with the same BatchOptions.Target.
const RateLimited = "429"

// Transient marks a Refusal that says nothing about the message. The code tells outages apart; it is an HTTP status or
// a class of SQLSTATE, and empty if there was no answer.
func Transient(err error, code string) error { return Refusal(transient{err, code}) }

type transient struct {
	error
	code string
}

func (t transient) Unwrap() error { return t.error }

// IsRateLimit reports whether err is a Transient error with the code RateLimited.
func IsRateLimit(err error) bool {
	t, ok := errors.AsType[transient](err)
	return ok && t.code == RateLimited
}

// WaitsAfter reports whether all messages will wait in order if the current write fails with err. Only the write
// function of Batches may call it.
func (q *Queue) WaitsAfter(err error) bool {
	// With a short MaxAge, the wait would cost the messages that the error does not concern.
	wouldExpire := q.spec.MaxAge > 0 && q.spec.MaxAge < 2*outageWait
	return !wouldExpire && q.batching.outages.waitLeft(err, time.Now()) > 0
}

// outages holds the Transient errors that have not passed yet, by their codes.
type outages map[string]outage

type outage struct {
	first, last time.Time // of the errors
	blamed      time.Time // when the error last hit a message that has a strike
}

// expire forgets the outages that have not shown for outageGap.
func (o outages) expire(now time.Time) {
	for code, x := range o {
		if now.Sub(x.last) > outageGap {
			delete(o, code)
		}
	}
}

// note records the result of a write that begins with h. An outage ends when a write that it has hit succeeds. While
// certain messages are known to cause the error, only one of these can end it; otherwise each stray error with the
// same code would cost another wait.
func (o outages) note(h *held, err error, now time.Time) {
	if err == nil {
		for _, code := range h.outages {
			if h.strikes > 0 || now.Sub(o[code].blamed) > outageGap {
				delete(o, code)
			}
		}
		return
	}
	t, ok := errors.AsType[transient](err)
	if !ok {
		return
	}
	x, known := o[t.code]
	if !known {
		x.first = now
	}
	x.last = now
	o[t.code] = x
	if !slices.Contains(h.outages, t.code) {
		h.outages = append(h.outages, t.code)
	}
}

// noteStrike records that err has hit a message that fails while others get through.
func (o outages) noteStrike(err error, now time.Time) {
	if t, ok := errors.AsType[transient](err); ok {
		x := o[t.code]
		x.blamed = now
		o[t.code] = x
	}
}

// waitLeft returns how much longer all messages wait because of err.
func (o outages) waitLeft(err error, now time.Time) time.Duration {
	t, ok := errors.AsType[transient](err)
	if !ok {
		return 0
	}
	x, known := o[t.code]
	if !known {
		return outageWait
	}
	return max(outageWait-now.Sub(x.first), 0)
}
