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

var errFetchFails = errors.New("a temporary session cannot fetch the retained messages")

// remainder tracks the retained messages of new filters, and fetches those that the remote broker may have dropped. It
// lasts across connections. A nil remainder has nothing to do.
type remainder struct {
	*retainedBurst          // of the bridge's own session
	atQoS0         int      // how many of its messages have QoS 0
	isWhole        bool     // the bridge's own session has not asked for any
	fetched        []string // the topics of seen that the running fetch has added
	attempts       int
	fetch          *fetch // nil unless it runs
}

// trackRemainder prepares for the retained messages of new filters. Myelin drops none of them silently.
func (l *Link) trackRemainder(remote *peer, p pairing, handshake time.Duration) {
	switch {
	case remote.isMyelin():
		l.remainder = nil
	case len(p.fresh) > 0 && !(p.crowded && l.remainder.isFirstCopy()):
		l.remainder = &remainder{retainedBurst: newRetainedBurst(p.fresh, handshake), isWhole: p.crowded}
	case l.remainder != nil:
		l.remainder.prolong()
	}
}

func (r *remainder) isFirstCopy() bool { return r != nil && r.isWhole }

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
// some may be missing. It returns an error if only a new connection can help.
func (l *Link) checkRemainder(ctx context.Context, in *flow) error {
	r := l.remainder
	if r == nil || r.fetch != nil {
		return nil
	}
	if in.paused || len(in.queue) >= maxInflight { // the remote broker waits for the local one
		r.prolong()
	}
	switch {
	case r.isWhole && r.attempts < maxFetchAttempts:
		r.attempts++
		r.fetch = l.startFetch(ctx, r.filters, maxInflight, (*fetch).collectFirstCopy)
	case r.isWhole: // the next connection asks in the bridge's own session
		l.hasFewRetained = true
		return errFetchFails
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
	return nil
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
		if r.isWhole && r.fetch.err != nil && r.fetch.count < widestWindow {
			r.fetch = nil // see checkRemainder
		} else {
			l.endRemainder(r.fetch.err)
		}
		return
	}
	for _, m := range copies {
		name := string(m.Topic())
		isContested := l.conflicts != nil && matchesAny(l.conflicts.filters, name) // keepsLocal decides
		if !r.seen[name] && (isContested || l.lacks(m)) {
			r.fetch.enqueue(f, &transfer{Publish: m})
			r.fetched = append(r.fetched, name)
			r.seen[name] = true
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
	if err == nil && r.atQoS0 >= usualQueue && !r.isWhole {
		err = errors.New("those with QoS 0 cannot be fetched reliably")
	}
	if err == nil && !r.isWhole && len(r.seen)-len(r.fetched) >= usualQueue+maxInflight {
		err = errors.New("they have filled the queue of the bridge's own session, so live messages may be lost")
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
		for _, name := range r.fetched { // the local broker may not have got them
			delete(r.seen, name)
		}
		r.fetched = nil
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
