package bridge

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// Mosquitto puts the copies of a catch-up into the session's queue, and drops live messages while that is full. So if
// there are many copies, they take a detour through a temporary session. That session has the usual window, because a
// wider one makes Mosquitto discard copies with QoS 0, which are the ones that matter.
//
// The two sessions have no common order. The bridge's own session therefore renews its subscriptions first, without
// asking for copies. The new identifier shows when the messages of the outage have ended, and only then does the fetch
// start. From then on, a retained message in the bridge's own session supersedes the copy of its topic.

// detour is the part of a catch-up that uses a temporary session. A nil detour has nothing to do.
type detour struct {
	subscriptions []packet.Subscription
	fetch         *fetch          // nil until it starts
	superseded    map[string]bool // by remote topic
}

// needsDetour reports whether the copies for some remote filters could fill the queue of the remote broker.
func (l *Link) needsDetour(remote *peer, filters []string) bool {
	if remote.isMyelin() || !remote.hasSubIDs() || l.fruitlessDetours >= maxFetchAttempts {
		return false
	}
	byQoS := l.countRetained(filters...) // the remote broker may have them with another QoS
	return byQoS[0]+byQoS[1] >= usualQueue
}

func (d *detour) start(ctx context.Context, l *Link) {
	l.fruitlessDetours++
	d.fetch = l.startFetch(ctx, filtersOfSubscriptions(d.subscriptions), maxInflight, (*fetch).collectFirst)
}

func (d *detour) isFetching() bool { return d != nil && d.fetch != nil }

// noteArrival records a message of the bridge's own session.
func (d *detour) noteArrival(m *packet.Publish) {
	if d.isFetching() && m.Retain() {
		d.superseded[string(m.Topic())] = true
	}
}

// nextCopies is like fetch.nextCopies.
func (d *detour) nextCopies() <-chan []*packet.Publish {
	if d == nil {
		return nil
	}
	return d.fetch.nextCopies()
}

// interrupt stops the fetch at the end of a connection. The next connection plans its own catch-up.
func (d *detour) interrupt() {
	if d.isFetching() {
		d.fetch.stop()
	}
}

// onDetourCopies handles what was received from nextCopies.
func (f *flow) onDetourCopies(copies []*packet.Publish, isOpen bool) {
	if !isOpen {
		f.endDetour()
		return
	}
	f.link.fruitlessDetours = 0
	d := f.link.catchUp.detour
	for _, m := range copies {
		if !d.superseded[string(m.Topic())] {
			d.fetch.enqueue(f, &transfer{Publish: m, detoured: true})
		}
	}
}

// endDetour ends the catch-up. If the fetch has failed, it repeats the catch-up in the bridge's own session.
func (f *flow) endDetour() {
	c := &f.link.catchUp
	d := c.detour
	d.fetch.stop()
	if d.fetch.err == nil {
		f.endCatchUp()
		return
	}
	f.link.q.Log.Warn("the bridge fetches many retained messages in its own session, so "+f.from.name+" may drop live messages",
		"err", d.fetch.err, "hint", "allow that client ID, or raise the queue limit there (max_queued_messages in Mosquitto)")
	*c = catchUp{due: d.subscriptions, twoWay: c.twoWay, handshake: c.handshake, repeats: c.repeats, failedDetour: true, topics: c.topics}
}
