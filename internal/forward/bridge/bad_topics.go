package bridge

import (
	"fmt"
	"hash/maphash"
	"time"
)

// A device that has sent one message that ends the connection usually sends more. So the bridge remembers the topic as
// bad, until the far end accepts a message to it. Messages to a bad topic are sent alone, and one ended connection is
// enough to set such a message aside. After barAfter messages the topic is barred: its messages are set aside
// without being sent, except for an occasional retry.

const (
	// A barred topic is tried again after firstBar, then at least every longestBar, and after a restart.
	firstBar, longestBar = time.Minute, 15 * time.Minute
	barAfter             = 3
	maxBadTopics         = 4096
)

// badTopic is the record for a topic whose latest messages have made the remote broker close the connection.
type badTopic struct {
	failures int
	smallest int   // of their payloads; a smaller one is always tried, because the size may be the cause
	why      error // why the last message was set aside
	bar      time.Duration
	until    time.Time
}

// badTopics holds the bad topics, keyed by transfer.topicKey.
type badTopics map[uint64]*badTopic

var topicSeed = maphash.MakeSeed()

func (t *transfer) topicKey() uint64 { return maphash.Bytes(topicSeed, t.Topic()) }

// find returns the record for the topic of t, or nil if the topic is not known to be bad.
func (all badTopics) find(t *transfer) *badTopic {
	if len(all) == 0 {
		return nil
	}
	return all[t.topicKey()]
}

func (all badTopics) forget(t *transfer) {
	if len(all) > 0 {
		delete(all, t.topicKey())
	}
}

func (all *badTopics) addFailure(t *transfer, why error, now time.Time) {
	p := all.find(t)
	if p == nil {
		if *all == nil || len(*all) >= maxBadTopics {
			*all = badTopics{}
		}
		p = &badTopic{smallest: len(t.Payload())}
		(*all)[t.topicKey()] = p
	}
	p.failures++
	p.smallest = min(p.smallest, len(t.Payload()))
	p.why = why
	if p.failures >= barAfter {
		p.bar = min(max(2*p.bar, firstBar), longestBar)
		p.until = now.Add(p.bar)
	}
}

// bar returns the reason to set t aside without sending it if its topic is barred, and otherwise nil.
func (all badTopics) bar(t *transfer, now time.Time) error {
	p := all.find(t)
	if p == nil || !now.Before(p.until) || len(t.Payload()) < p.smallest {
		return nil
	}
	return fmt.Errorf("%d messages to its topic have ended connections, so none is tried for %v; the last one: %w",
		p.failures, p.bar, p.why)
}
