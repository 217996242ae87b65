package bridge

// Mosquitto drops live messages while the retained messages of a new filter fill the session's queue. So the bridge
// first subscribes without them, and counts them in a temporary session. If they are few, it asks for them in its own
// session. Otherwise the whole copy is a remainder; see remainder.go.

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// neverRetained is the subscription option that asks for no retained messages.
const neverRetained packet.SubOptions = 2 << packet.RetainHandlingShift

var errSharedSession = errors.New("the remote broker has given the bridge's session to a temporary connection")

// mayBeCrowded reports whether to count the retained messages of new filters before asking for them. A session that
// the bridge has not joined may have the subscriptions already, and then gets no copies.
func (l *Link) mayBeCrowded(remote *peer, joined bool) bool {
	isKnown := joined || !remote.connack.SessionPresent
	return remote.version == packet.V5 && !remote.isMyelin() && isKnown && !l.hasFewRetained
}

func withoutCopies(all []packet.Subscription) []packet.Subscription {
	all = slices.Clone(all)
	for i := range all {
		all[i].Options |= neverRetained
	}
	return all
}

// isCrowded reports whether the retained messages of some filters could fill the queue of the remote broker. If they
// cannot be counted, the bridge does not try again, because the attempt may be what ends its own connection.
func (l *Link) isCrowded(ctx context.Context, remote *peer, filters []string) (bool, error) {
	f := l.startFetch(ctx, filters, maxInflight, (*fetch).collectOnce)
	defer f.stop()
	tick := time.NewTicker(l.pause)
	defer tick.Stop()
	for queued := 0; queued < usualQueue; {
		select {
		case copies, isOpen := <-f.copies:
			if !isOpen {
				l.hasFewRetained = true
				if errors.Is(f.err, errSharedSession) {
					return false, errSharedSession
				}
				return false, nil
			}
			for _, m := range copies {
				queued += int(min(m.QoS(), 1))
			}
		case remote.writer() <- remote.unsent:
			remote.unsent = nil
		case <-tick.C:
			remote.active.Store(true) // nobody reads its answers meanwhile
			_ = remote.keepAlive()    // for the pings; the next packet shows whether the connection works
		}
	}
	return true, nil
}

// collectFirstCopy collects all retained messages. Those with QoS 0 need the usual window, and the others the widest.
func (f *fetch) collectFirstCopy(ctx context.Context) error {
	if err := f.collectOnce(ctx); err != nil {
		return err
	}
	f.clientID = withSuffix(f.ownID)
	f.link.temporaryWindow = widestWindow
	f.count = 0
	return f.collectAll(ctx)
}

// copiesFollowWithin is how long the bridge expects the retained copies after it has asked for them.
const copiesFollowWithin = 10 * time.Second

// aheadMessage is a retained message with QoS 2 that has come live while the bridge was counting. It comes again as a
// retained copy, which must not be delivered.
type aheadMessage struct {
	*packet.Publish
	until     time.Time
	hasPassed bool
}

// aheadOfCopies returns, by topic, the last such messages before the SUBACK that has just been awaited.
func (p *peer) aheadOfCopies(filters []string) map[string]aheadMessage {
	all := map[string]aheadMessage{}
	for _, x := range p.early.packets[:p.searched] {
		m, isMessage := x.Packet.(*packet.Publish)
		if !isMessage || !m.Retain() || !matchesAny(filters, string(m.Topic())) {
			continue
		}
		all[string(m.Topic())] = aheadMessage{Publish: m, until: time.Now().Add(copiesFollowWithin)}
		if m.QoS() < packet.ExactlyOnce || len(m.Payload()) == 0 {
			delete(all, string(m.Topic()))
		}
	}
	return all
}

// repeatsLiveMessage reports whether a retained message is the copy of an aheadMessage.
func (l *Link) repeatsLiveMessage(m *packet.Publish) bool {
	live, isExpected := l.ahead[string(m.Topic())]
	switch {
	case !isExpected:
		return false
	case live.Publish == m:
		live.hasPassed = true
		l.ahead[string(m.Topic())] = live
		return false
	case !live.hasPassed:
		return false
	}
	delete(l.ahead, string(m.Topic()))
	return bytes.Equal(live.Payload(), m.Payload()) && time.Now().Before(live.until)
}
