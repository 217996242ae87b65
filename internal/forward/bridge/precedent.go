package bridge

import (
	"fmt"
	"hash/maphash"
	"time"
)

// A device that has sent one message that ends the connection usually sends more. So the bridge remembers the topic,
// until the far end accepts a message to it. Its next messages go alone, and one connection is enough to convict each.
// After maxConvictions the topic is barred: its messages are set aside untried, except for one now and then.

const (
	firstBar, longestBar = time.Minute, 15 * time.Minute
	maxConvictions       = 3
	maxPrecedents        = 4096
)

// precedent is what the last messages to a topic have done.
type precedent struct {
	convictions int
	smallest    int   // of their payloads; a smaller one is always tried, because the size may be the cause
	why         error // of the last conviction
	bar         time.Duration
	until       time.Time
}

// precedents are found by transfer.topicKey.
type precedents map[uint64]*precedent

var topicSeed = maphash.MakeSeed()

func (t *transfer) topicKey() uint64 { return maphash.Bytes(topicSeed, t.Topic()) }

// find returns nil if the topic of a message has no precedent.
func (all precedents) find(t *transfer) *precedent {
	if len(all) == 0 {
		return nil
	}
	return all[t.topicKey()]
}

func (all precedents) forget(t *transfer) {
	if len(all) > 0 {
		delete(all, t.topicKey())
	}
}

func (all *precedents) convict(t *transfer, why error, now time.Time) {
	p := all.find(t)
	if p == nil {
		if *all == nil || len(*all) >= maxPrecedents {
			*all = precedents{}
		}
		p = &precedent{smallest: len(t.Payload())}
		(*all)[t.topicKey()] = p
	}
	p.convictions++
	p.smallest = min(p.smallest, len(t.Payload()))
	p.why = why
	if p.convictions >= maxConvictions {
		p.bar = min(max(2*p.bar, firstBar), longestBar)
		p.until = now.Add(p.bar)
	}
}

// bar returns why a message is not tried, or nil.
func (all precedents) bar(t *transfer, now time.Time) error {
	p := all.find(t)
	if p == nil || !now.Before(p.until) || len(t.Payload()) < p.smallest {
		return nil
	}
	return fmt.Errorf("%d messages to its topic have ended connections, so none is tried for %v; the last one: %w",
		p.convictions, p.bar, p.why)
}
