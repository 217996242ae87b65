package acl

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// After a failed request, a connection uses its last answers for one cache time, and then asks again. Only its own
// requests count: a failure about another client must not restore a withdrawn right. From the second failure in a
// row, ServiceDown covers all of its answers, or a hung service would stall a gateway once for each topic. A single
// failure and ServiceError cover only their own question.

// Failure is a kind of failed request after which a connection uses its last answers.
type Failure byte

// The kinds of failure.
const (
	ServiceDown  Failure = iota + 1 // says nothing about the question
	ServiceError                    // the question may be the cause, as with a deleted user
)

const (
	// maxOutage is how long a connection uses its last answers while its requests fail.
	maxOutage = time.Hour
	// maxStale is how long after its cache time an answer can replace a ServiceError.
	maxStale = 5 * time.Minute
)

// outage is a connection's current series of failed requests, or zero. Its times are results of uptime.
type outage struct {
	failure       Failure // of the latest request
	first, latest time.Duration
}

// record takes the result of a request.
func (o *outage) record(f Failure, now time.Duration) {
	switch {
	case f == 0:
		*o = outage{}
	case o.failure == 0:
		*o = outage{f, now, now}
	default:
		*o = outage{f, o.first, now}
	}
}

// coversAllAnswers reports whether the connection may use its last answers without asking. One failure is not enough,
// because a stray error from a working service would restore every withdrawn right.
func (o *outage) coversAllAnswers() bool { return o.failure == ServiceDown && o.latest > o.first }

// heldAnswer is the last answer to a question. Its times are results of uptime.
type heldAnswer struct {
	Answer
	at, until time.Duration
	staleAt   time.Duration // the end of its cache time
	lastUse   time.Duration // the limit for until; 0 before the answer is first prolonged
	unread    bool          // the broker has not fetched it yet
}

func (h *heldAnswer) expired(now time.Duration) bool {
	return now >= h.until && (!h.unread || now-h.at >= keepUnread)
}

// mayProlong reports whether the answer could still replace a failure.
func (h *heldAnswer) mayProlong(now time.Duration) bool {
	return h.Keep > 0 && (h.lastUse == 0 || now < h.lastUse)
}

// prolong extends the answer as far as the outage allows, and reports whether that is beyond now.
func (h *heldAnswer) prolong(o outage, now time.Duration) bool {
	lastUse := cmp.Or(h.lastUse, o.first+maxOutage)
	until := min(o.latest+h.Keep, lastUse)
	if o.failure == ServiceError {
		until = min(until, h.staleAt+maxStale)
	}
	if o.failure == 0 || until <= now {
		return false
	}
	h.lastUse = lastUse
	h.until = until
	return true
}

// update takes the result of a new question. h is zero if the question has no earlier answer.
func (h *heldAnswer) update(a Answer, o outage, now time.Duration) {
	isProlonged := h.prolong(o, now)
	switch {
	case isProlonged:
	case a.Bare && h.Decision == broker.Allow: // a denial would acknowledge and drop the messages of MQTT 3.1.1
		*h = heldAnswer{Answer: Answer{Decision: broker.Unavailable, Rule: a.Rule + "; is the broker's secret still valid?"}, until: now}
	default:
		*h = heldAnswer{Answer: a, until: now + a.Keep, staleAt: now + a.Keep}
	}
	h.at = now
	h.unread = true
}
