package diagnose

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// Counts cover the time since the broker started. If the broker may have forgotten some of the events, the count is
// shown with "at least".

// atLeast marks a count, such as "3 times", as a lower bound if it is incomplete.
func atLeast(incomplete bool, count string) string {
	if incomplete {
		return "at least " + count
	}
	return count
}

// lacksMessages reports whether some messages to the topic may be missing from the facts.
func (x *inquiry) lacksMessages() bool {
	counts := map[string]int{}
	for _, a := range x.Activities {
		if a.Kind != broker.MessagePublished || !x.about(a.Topic) {
			continue
		}
		counts[a.Topic]++
		if a.Sampled || counts[a.Topic] >= recent.MessagesPerTopic {
			return true
		}
	}
	return x.ForgotTopics || len(x.Silent) > 0
}

// lacksLosses reports whether some lost or refused messages may be missing from f.Lost.
func (f *Facts) lacksLosses() bool { return f.ForgotLosses || len(f.Silent) > 0 }

// lacksEnds reports whether the history may be missing a disconnection that happened after the given time.
func (h *clientPast) lacksEnds(since time.Time) bool {
	hasOlder := slices.ContainsFunc(h.connections, func(c connection) bool { return c.end != nil && c.end.At.Before(since) })
	return h.silentNode || (h.truncated() && !hasOlder)
}

// lacksRequests reports whether the history may be missing a SUBSCRIBE that was sent after the given time.
func (h *clientPast) lacksRequests(since time.Time) bool {
	// The broker forgets first and repeated subscriptions separately, so an old one says nothing about the other kind.
	hasLater := slices.ContainsFunc(h.requests, func(a broker.Activity) bool { return a.At.After(since) })
	return h.silentNode || (h.truncated() && hasLater)
}

// truncated reports whether the broker may have forgotten the client's oldest activities.
func (h *clientPast) truncated() bool {
	return h.forgotClients || h.activities >= recent.ActivitiesPerClient
}
