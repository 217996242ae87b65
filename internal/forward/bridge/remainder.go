package bridge

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Mosquitto answers a SUBSCRIBE with as many retained messages as fit into the client's Receive Maximum and its own
// queue, and silently drops the rest. If a new filter brings that many, the bridge fetches the remainder in a temporary
// session with a very large window.
//
// The bridge's own session must not have that window. When Mosquitto has more packets for a connection than its queue
// holds, it discards them, acknowledgements included, and resends the messages only after a reconnect. On any real
// network, messages would get stuck and arrive out of order. The temporary session can reconnect until it has them all.

const (
	// widestWindow is the Receive Maximum of the temporary session. Mosquitto mishandles 65,535.
	widestWindow = math.MaxUint16 - 1
	// maxFetchConnections limits its connections. Each brings at least usualQueue messages.
	maxFetchConnections = 100
)

// remainder tracks the retained messages of new filters, and fetches those that the remote broker may have dropped. It
// lasts across connections. A nil remainder has nothing to do.
type remainder struct {
	*retainedBurst     // of the bridge's own session
	atQoS0         int // how many of its messages have QoS 0
	attempts       int
	fetch          *fetch // nil unless it runs
}

// trackRemainder prepares for the retained messages of the filters fresh. Myelin drops none of them silently.
func (l *Link) trackRemainder(remote *peer, fresh []string, handshake time.Duration) {
	switch {
	case remote.isMyelin():
		l.remainder = nil
	case len(fresh) > 0:
		l.remainder = &remainder{retainedBurst: newRetainedBurst(fresh, handshake)}
	case l.remainder != nil:
		l.remainder.prolong()
	}
}

// noteArrival records a message of the bridge's own session. A copy must not replace it.
func (r *remainder) noteArrival(m *packet.Publish) {
	if r == nil || !m.Retain() {
		return
	}
	if isFirst := r.isFirst(string(m.Topic())); isFirst && m.QoS() == 0 {
		r.atQoS0++
	}
}

// checkRemainder runs on each tick of the incoming flow. When the retained messages have ended, it starts the fetch if
// some may be missing.
func (l *Link) checkRemainder(ctx context.Context, in *flow) {
	r := l.remainder
	if r == nil || r.fetch != nil {
		return
	}
	if in.paused || len(in.queue) >= maxInflight { // the remote broker waits for the local one
		r.prolong()
	}
	switch {
	case !r.hasEnded():
	case len(r.seen) < usualQueue:
		l.remainder = nil
	case in.from.version < packet.V5:
		l.endRemainder(errors.New("MQTT 3.1.1 has no way to fetch the rest"))
	case r.attempts == maxFetchAttempts:
		l.endRemainder(errors.New("the connection has ended during each attempt to fetch the rest"))
	default:
		r.attempts++
		r.fetch = l.startFetch(ctx, r.filters, widestWindow, (*fetch).collectAll)
	}
}

// nextCopies is like fetch.nextCopies.
func (r *remainder) nextCopies() <-chan []*packet.Publish {
	if r == nil {
		return nil
	}
	return r.fetch.nextCopies()
}

// onCopies handles what was received from nextCopies. It queues the missing messages.
func (f *flow) onCopies(copies []*packet.Publish, isOpen bool) {
	l := f.link
	r := l.remainder
	if !isOpen {
		r.fetch.stop()
		l.endRemainder(r.fetch.err)
		return
	}
	for _, m := range copies {
		if !r.seen[string(m.Topic())] && l.lacks(m) {
			r.fetch.enqueue(f, &transfer{Publish: m})
		}
	}
}

// lacks reports whether the local broker needs a copy of the retained message m. If the topic also leaves, any local
// message wins.
func (l *Link) lacks(m *packet.Publish) bool {
	rule, local := route(l.rules[In], In, string(m.Topic()))
	if rule == nil {
		return false
	}
	if slices.ContainsFunc(l.rules[Out], func(out Rule) bool { return topic.Match(out.Local, local) }) {
		return !l.retains(local)
	}
	return !l.retainsPayload(local, m.Payload())
}

// endRemainder stops tracking, and reports if messages may still be missing. err is the result of the fetch.
func (l *Link) endRemainder(err error) {
	r := l.remainder
	l.remainder = nil
	if err == nil && r.atQoS0 >= usualQueue {
		err = errors.New("those with QoS 0 cannot be fetched reliably")
	}
	if err == nil {
		l.q.Log.Info("the bridge has fetched the remaining retained messages", "filters", r.filters)
		return
	}
	l.q.Suspect(fault.WithHint(
		fmt.Errorf("%s has sent %d retained messages for %q, and may have dropped more: %w", l.farEnd, len(r.seen), r.filters, err),
		"if it has more, raise its queue limit (max_queued_messages in Mosquitto). Then remove the rule and add it again"))
}

// interrupt stops the fetch at the end of a connection. The next connection starts it again.
func (r *remainder) interrupt() {
	if r != nil && r.fetch != nil {
		r.fetch.stop()
		r.fetch = nil
	}
}

// collectAll subscribes, and then reconnects until a connection brings no message.
func (f *fetch) collectAll(ctx context.Context) error {
	err := f.collectFirst(ctx)
	for connections, before := 1, 0; err == nil && f.count > before; connections++ {
		if f.count >= widestWindow {
			return fmt.Errorf("no more than %d can be fetched", widestWindow)
		}
		if connections == maxFetchConnections {
			return errors.New("it keeps resending them")
		}
		before = f.count
		err = f.connectOnce(ctx, false)
	}
	return err
}
