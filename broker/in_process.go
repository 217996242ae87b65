package broker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/pace"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Message is an application message. Its main fields are:
//
//	Topic   string
//	Payload []byte
//	QoS     packet.QoS
//	Retain  bool
//
// [packet.Message] describes these and the MQTT 5 properties: PayloadFormat, Expiry, HasExpiry, ContentType,
// ResponseTopic, Correlation and User.
type Message = packet.Message

// Publish publishes a message as a client would, except that the ACL does not apply. It returns once the message is
// stored as safely as a client's acknowledged message. It returns an error if the message is refused; see also
// ErrNotRetained.
//
// Publish waits for slow subscribers only if QueueOptions.MinRate is set. If ctx is done while Publish is waiting, the
// message may still have been published.
func (b *Broker) Publish(ctx context.Context, m Message) error {
	return b.publishPaced(ctx, m, snapshot.Origin{}, func(p *packet.Publish) error { return b.publishAndWait(ctx, store.Inbound{}, p) })
}

// publishPaced checks and encodes a message of the program, and calls publish when the subscribers have room.
func (b *Broker) publishPaced(ctx context.Context, m Message, from snapshot.Origin, publish func(*packet.Publish) error) error {
	p, err := b.encodeOwn(&m, &Client{ID: from.Client, Username: from.User})
	if err != nil {
		return err
	}
	if from.Track {
		p, err = b.track(p, from.Client)
	} else {
		p, err = b.trackByRule(b.options(), p, from.Client)
	}
	if err != nil {
		return fmt.Errorf("publish to %.1000q: %w", m.Topic, err)
	}
	how, err := b.awaitSubscribers(ctx, p, pace.HoldInput)
	if err != nil {
		return err
	}
	err = publish(p)
	if err != nil && !errors.Is(err, ErrNotRetained) {
		return err
	}
	if how == pace.HoldAcks {
		_, _ = b.awaitSubscribers(ctx, p, pace.HoldAcks) // the message is published, whatever ends the wait
	}
	return err
}

var errClosedTopic = &packet.Error{Code: packet.NotAuthorized, Text: "the topic belongs to the broker"}

// encodeOwn checks and encodes a message of the program.
func (b *Broker) encodeOwn(m *Message, from *Client) (*packet.Publish, error) {
	isPresence := strings.HasPrefix(m.Topic, store.PresencePrefix) && b.options().SysClients
	if isPresence || strings.HasPrefix(m.Topic, ForwardPrefix) || strings.HasPrefix(m.Topic, outcome.Prefix) {
		return nil, fmt.Errorf("publish to %q: %w", m.Topic, errClosedTopic)
	}
	if m.Expiry != 0 && !m.HasExpiry {
		b.expiryWarning.Do(func() {
			b.log.Warn("the broker ignores Message.Expiry, because HasExpiry is not set", "topic", m.Topic)
		})
	}
	p, err := b.encodeWithRule(from, m)
	if err != nil {
		return nil, fmt.Errorf("publish to %q: %w", m.Topic, err)
	}
	return p, nil
}

// publishAndWait publishes messages on behalf of the program, and waits until the store has them.
func (b *Broker) publishAndWait(ctx context.Context, in store.Inbound, all ...*packet.Publish) error {
	results := make([]publishResult, len(all))
	closed := b.withWorker(func(w *worker) {
		for i, p := range all {
			in.Unawaited = p.QoS() == 0 && i < len(all)-1 // the commit of a later message includes it
			results[i] = w.publishOwn(p, in)
		}
	})
	if closed != nil {
		return closed
	}
	for i, p := range all {
		if err := results[i].waitForOwn(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// publishOwn publishes a message on behalf of the program. The result is store.ErrUnmatched if no subscription matches
// a message that is not retained.
func (w *worker) publishOwn(p *packet.Publish, in store.Inbound) publishResult {
	result := make(publishResult, 1)
	w.ownCounts().Received(p)
	out, err := w.publishKept(p, in, result)
	if out == unmatched {
		err = store.ErrUnmatched
	}
	if out != pending && out != unconfirmed {
		result <- err
	}
	return result
}

// publishKept publishes a message that does not come from a client. p is not copied, and must not be changed
// afterwards.
func (w *worker) publishKept(p *packet.Publish, in store.Inbound, c store.Completer) (distribution, error) {
	to := w.match(p.Topic())
	if w.wantsChecked(to.entry) {
		w.emit(w.checkedEvent(nil, p, to.entry))
	}
	return w.distribute(&publication{outgoing: outgoing{msg: p}, copies: copies{kept: p}, matches: to, inbound: in, completer: c})
}

// publishResult receives the store's result.
type publishResult chan error

// Done implements store.Completer.
func (result publishResult) Done(_ uint64, err error) { result <- err }

// wait returns the result, or the error of ctx. A result that is ready counts even if ctx has ended.
func (result publishResult) wait(ctx context.Context) error {
	if len(result) > 0 {
		return <-result
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// waitForOwn waits for the result of the program's message p. It is no error that the message has no subscriber.
func (result publishResult) waitForOwn(ctx context.Context, p *packet.Publish) error {
	switch err := result.wait(ctx); err {
	case nil, store.ErrUnmatched:
		return nil
	case ctx.Err():
		return err
	default:
		return fmt.Errorf("publish to %q: %w", p.Topic(), err)
	}
}

func (b *Broker) isClosed() bool {
	select {
	case <-b.closed:
		return true
	default:
		return false
	}
}

// Subscription is an in-process subscription. End it with Close.
type Subscription struct {
	b      *Broker
	s      *session
	filter topic.Filter
	limit  int           // SubscribeOptions.Queue
	queued chan struct{} // buffered, for one wake-up
	done   chan struct{} // closed by Close
	ended  chan struct{} // closed when the goroutine has ended
	once   sync.Once
}

// SubscribeOptions configure an in-process subscription.
type SubscribeOptions struct {
	// Queue is the maximum number of messages queued for the callback. Default: the same as for a client; see
	// QueueOptions.MaxMessages.
	Queue int
	// NoRetained skips retained messages, which otherwise arrive first.
	NoRetained bool
}

// Subscribe calls f for every message that matches the filter. The calls are made one at a time, from a goroutine that
// belongs to the subscription. f may keep and change the message. Messages that arrive faster than f handles them are
// queued, as they are for a client with a clean session. Message.Retain is the flag set by the publisher.
//
// Call Subscription.Close to end the subscription. Closing the broker also ends it, but only after f has received the
// queued messages. Broker.Close does not wait for these calls; to wait for them, call Subscription.Close afterwards.
func (b *Broker) Subscribe(filter string, o SubscribeOptions, f func(*Message)) (*Subscription, error) {
	if b.isClosed() {
		return nil, ErrClosed
	}
	if f == nil {
		return nil, errors.New("subscribe: the function is nil")
	}
	parsed, err := topic.ParseFilter(filter)
	if err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	if o.Queue < 0 {
		return nil, fmt.Errorf("subscribe: queue of %d messages", o.Queue)
	}
	b.pacing.noteQueueLimit(o.Queue)
	l := &Subscription{b: b, filter: parsed, limit: o.Queue, queued: make(chan struct{}, 1), done: make(chan struct{})}
	l.ended = make(chan struct{})
	l.s = newSession("local-" + strconv.FormatUint(b.serial.Add(1), 36))
	l.s.liveState = &liveState{permission: &readPermission{local: l}}
	l.s.updateLoad()
	b.table.Subscribe(parsed, route.Sub[*session]{To: l.s, QoS: 2, Opts: route.RetainAsPublished}, true)
	if parsed.Shared() {
		b.handovers.joined(b.table.Group(parsed))
	}
	wantsRetained := !parsed.Shared() && !o.NoRetained
	sys := strings.HasPrefix(parsed.Filter, string(sysPrefix))
	var retained []*packet.Publish
	if wantsRetained && !sys {
		// List them now. A message that the caller publishes next would otherwise arrive twice, and out of order.
		retained = l.listRetained(b.store.Retained(parsed.Filter))
	}
	go func() {
		defer close(l.ended)
		defer l.end()
		if wantsRetained && sys {
			l.deliverSys(f)
		}
		l.deliverRetained(retained, f)
		retained = nil
		for !l.isClosed() {
			// Check this before reading the queue, so that the wills published during a shutdown are still delivered.
			last := !l.isActive()
			if m := l.next(); m != nil {
				f(m)
				continue
			}
			if last {
				return
			}
			b.handovers.roomFreed()
			select {
			case <-l.queued:
			case <-l.done:
			case <-b.drained:
			}
		}
	}()
	return l, nil
}

// isClosed reports whether Close was called.
func (l *Subscription) isClosed() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// isActive reports whether both the subscription and the broker are still open.
func (l *Subscription) isActive() bool {
	select {
	case <-l.done:
		return false
	case <-l.b.drained:
		return false
	default:
		return true
	}
}

// next takes the first message from the queue that has not expired. It returns nil if there is none.
func (l *Subscription) next() *Message {
	b := l.b
	s := l.s
	for {
		s.mu.Lock()
		x, ok := s.out.Send.DropOldest()
		if ok {
			s.taken += sess.Progress(int(store.MessageSize(x.Msg)))
			b.memoryQueues.update(s)
			s.updateLoad()
		}
		s.mu.Unlock()
		if !ok {
			return nil
		}
		now := uint32(b.now() / 1e9)
		left, expired := x.Msg.Left(now)
		if expired && x.Msg.At != now { // a message with an interval of 0 still goes to connected subscribers
			b.recordDrop(s, x.Msg, DropExpired)
			continue
		}
		m := x.Msg.Message()
		m.Expiry = left
		return m
	}
}

// deliverSys calls f for the retained messages below $SYS.
func (l *Subscription) deliverSys(f func(*Message)) {
	filter := l.filter.Filter
	l.deliverRetained(l.listRetained(l.b.sys.Cursor(filter)), f)
	if store.MatchesPresence(filter) && l.awaitPresenceCommit() {
		l.deliverRetained(l.listRetained(l.b.store.Retained(filter)), f)
	}
}

// awaitPresenceCommit waits for commitPresence. It returns false if the subscription or the broker is closed first.
func (l *Subscription) awaitPresenceCommit() bool {
	result := make(publishResult, 1)
	if l.b.commitPresence(result) {
		return true
	}
	select {
	case <-result:
		return true
	case <-l.done:
	case <-l.b.drained:
	}
	return false
}

// listRetained returns the messages of a cursor that a new subscriber may see. It does not copy them.
func (l *Subscription) listRetained(c *route.Cursor[*packet.Publish]) (all []*packet.Publish) {
	for more := true; more; {
		more = c.Next(1024, func(_ string, p *packet.Publish) bool {
			if p, _ = l.b.withheld.visible(p); p != nil {
				all = append(all, p)
			}
			return true
		})
	}
	return all
}

// deliverRetained calls f for retained messages, until the subscription or the broker is closed.
func (l *Subscription) deliverRetained(all []*packet.Publish, f func(*Message)) {
	for i, p := range all {
		if !l.isActive() {
			return
		}
		all[i] = nil
		if left, expired := p.Left(uint32(l.b.now() / 1e9)); !expired {
			m := p.Message()
			m.Expiry = left
			f(m)
		}
	}
}

// Close ends the subscription and waits for its callback to return, so the callback must not call Close. Messages that
// are still queued go to the other members of a shared subscription, or count as DropSessionEnded.
//
// If the broker is stopping or has stopped, the callback first gets up to Options.ShutdownGrace to drain its queue.
func (l *Subscription) Close() {
	l.once.Do(func() {
		if l.b.isClosed() {
			select {
			case <-l.ended:
			case <-time.After(l.b.options().ShutdownGrace):
			}
		}
		l.leave()
		close(l.done)
	})
	<-l.ended
}

// leave unsubscribes, so that no more messages are queued.
func (l *Subscription) leave() {
	l.s.mu.Lock()
	l.s.load.Store(route.Never)
	l.s.mu.Unlock()
	l.b.table.Unsubscribe(l.filter, l.s)
}

// end unsubscribes and empties the queue. Each message goes to another member of its group, or is counted as dropped.
func (l *Subscription) end() {
	b := l.b
	s := l.s
	l.leave()
	l.handOn()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.out.Send.Unacked {
		b.recordDrop(s, x.Msg, DropSessionEnded)
	}
	s.out = sess.Out{}
	b.memoryQueues.update(s)
}

// handOn gives the messages of a shared subscription to its other members.
func (l *Subscription) handOn() {
	if !l.filter.Shared() {
		return
	}
	_ = l.b.withWorker(func(w *worker) { // a closed broker has no other members
		for x := (&handover{from: l.s}); !x.finished; {
			x.step(w)
		}
	})
}

// deliver queues a message for the subscription's callback. The caller holds the lock of the session.
func (l *Subscription) deliver(w *worker, s lockedSession, p *packet.Publish, f *sendOptions) {
	if s.ended() {
		return
	}
	w.queue(s, p, f)
	s.updateLoad()
	wake(l.queued)
}
