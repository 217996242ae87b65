package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// usualQueue is the default of Mosquitto's max_queued_messages. Fewer retained messages are taken to fit.
	usualQueue = 1000
	// temporaryExpiry is the Session Expiry Interval of a temporary session, in seconds.
	temporaryExpiry = 60
	// fetchPauses is the time without copies after which its connection may end, in units of Link.pause.
	fetchPauses = 2
	// maxFetchAttempts limits how often a fetch starts, because it may be what ends the bridge's own connection.
	maxFetchAttempts = 2
)

// fetch is a temporary session that collects the retained messages of some subscriptions. A nil fetch has no copies.
type fetch struct {
	// These belong to the goroutine of the fetch until copies is closed.
	link          *Link // only for connecting
	server        dial.Target
	clientID      string
	ownID         string // of the bridge's own session
	subscriptions []packet.Subscription
	count         int // of the copies
	err           error

	copies chan []*packet.Publish // closed when the fetch has ended
	stop   func()
	last   *transfer // the copy that was queued last
}

// isMyelin reports whether the broker has identified itself as Myelin, which has no need for a temporary session.
func (p *peer) isMyelin() bool {
	return slices.ContainsFunc(p.connack.User, func(u packet.UserProperty) bool { return u.Key == identityProperty })
}

// startFetch runs collect in the background, for a session with the given filters and Receive Maximum.
func (l *Link) startFetch(ctx context.Context, filters []string, window uint16, collect func(*fetch, context.Context) error) *fetch {
	s := l.Settings
	s.Except = nil // the bridge applies them
	s.CleanSession = false
	s.Will = false
	f := &fetch{link: New(s, l.Environment), server: l.server, ownID: l.clientID(l.notes())}
	f.clientID = withSuffix(f.ownID)
	f.link.temporaryWindow = window
	f.link.pause = l.pause
	for _, x := range subscriptions(l.rules[In], packet.AtLeastOnce) {
		if slices.Contains(filters, x.Filter) {
			x.Options = min(x.Options, packet.SubOptions(packet.AtLeastOnce))
			f.subscriptions = append(f.subscriptions, x)
		}
	}
	f.copies = make(chan []*packet.Publish)
	f.stop = background.Start(ctx, func(ctx context.Context) {
		f.err = collect(f, ctx)
		close(f.copies)
	})
	return f
}

// nextCopies returns the channel of the fetch, or nil until the local broker has taken the previous copies.
func (f *fetch) nextCopies() <-chan []*packet.Publish {
	if f == nil || (f.last != nil && !f.last.done) {
		return nil
	}
	return f.copies
}

// enqueue adds a copy to the incoming flow. The bridge's own session expects no acknowledgement; see flow.settle.
func (f *fetch) enqueue(in *flow, t *transfer) {
	t.arrived = time.Now()
	in.queue = append(in.queue, t)
	in.bytes += len(t.Bytes())
	f.last = t
}

// collectOnce subscribes, and passes on what one connection brings.
func (f *fetch) collectOnce(ctx context.Context) error { return f.connectOnce(ctx, true) }

// collectFirst is like collectOnce, if there are many retained messages. Few copies then suggest that an ACL treats
// the fetch's client ID differently.
func (f *fetch) collectFirst(ctx context.Context) error {
	err := f.collectOnce(ctx)
	if err == nil && f.count < usualQueue {
		return fmt.Errorf("the client %q has received only %d", f.clientID, f.count)
	}
	return err
}

func (f *fetch) connectOnce(ctx context.Context, isFirst bool) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("fetch them as %q: %w", f.clientID, err)
		}
	}()
	remote, err := f.link.try(ctx, f.server, f.clientID, plain5)
	if err != nil {
		return err
	}
	defer remote.close()
	defer remote.disconnect(ctx)
	if remote.connack.SessionPresent && isFirst {
		return errSharedSession
	}
	if !remote.connack.SessionPresent && !isFirst {
		return errors.New("it does not get a persistent session")
	}
	if isFirst {
		f.subscribe(remote.peer)
	}
	return f.receive(ctx, remote.peer)
}

// subscribe asks for the retained messages. Without Retain As Published, only these have the flag [MQTT-3.3.1-12].
// Nothing waits for the SUBACK, because it may be discarded.
func (f *fetch) subscribe(remote *peer) {
	var id uint16
	for some := range slices.Chunk(f.subscriptions, maxFilters) {
		id++
		remote.send(&packet.Subscribe{ID: id, Filters: some})
	}
}

// receive passes on the copies of one connection. They have ended when they pause, and the answer to a ping shows that
// the network is not the cause.
func (f *fetch) receive(ctx context.Context, remote *peer) error {
	tick := time.NewTicker(fetchPauses * f.link.pause)
	defer tick.Stop()
	err := f.handle(ctx, remote, remote.takeEarly())
	counted := -1
	pings := 0 // including the one that was sent during this pause; 0 if there is none
	hasEnded := func() bool { return pings > 0 && remote.pongs >= pings && counted == f.count }
	for err == nil && !hasEnded() {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case b := <-remote.received:
			err = f.handle(ctx, remote, b)
		case remote.writer() <- remote.unsent:
			remote.unsent = nil
		case <-tick.C:
			if counted != f.count {
				pings = 0
			} else if pings == 0 {
				remote.ping()
				pings = remote.pings
			}
			counted = f.count
			err = remote.keepAlive()
		}
	}
	return err
}

func (f *fetch) handle(ctx context.Context, remote *peer, b batch) error {
	var copies []*packet.Publish
	for _, x := range b.packets {
		if x.Type() == packet.PINGRESP {
			remote.pongs++
		}
		m, ok := x.Packet.(*packet.Publish)
		if ok && m.QoS() > 0 {
			remote.ack(packet.PUBACK, m.ID)
		}
		if ok && m.Retain() {
			copies = append(copies, m)
		}
	}
	if len(copies) == 0 {
		return b.err
	}
	f.count += len(copies)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case f.copies <- copies:
		return b.err
	}
}
