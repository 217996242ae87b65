package leaf

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

const (
	// maxUnsent is the number of bytes for a receiver above which messages wait, or are dropped at QoS 0.
	maxUnsent = 8 << 20
	// cautiousFor is the number of messages that go one at a time after a refusal, so that none overtakes another.
	cautiousFor = 32
	// staleAfter is the number of pauses in a row after which the receiver's limits are read again.
	staleAfter = 240
)

// flow forwards the messages of one direction, as long as both connections last.
type flow struct {
	link      *Link
	direction Direction
	from, to  *peer
	rename    func(string) (name string, wanted bool)

	queue      []*transfer          // messages that the sender has no acknowledgement for, in its order
	bytes      int                  // their size
	next       int                  // no message before this index has to be sent
	unanswered map[uint16]*transfer // sent, and waiting for a PUBACK or PUBREC
	incomplete map[uint16]bool      // accepted, and waiting for a PUBCOMP

	cautious int  // messages that still go one at a time
	paused   bool // until the next call of retry
	pauses   int  // since the receiver last accepted a message
	flowed   bool // it has accepted one

	loggedRefusal time.Time
	loggedDrop    [reasons]time.Time
}

// transfer is a message on its way.
type transfer struct {
	*packet.Publish
	arrived    time.Time
	sent, done bool
}

func (l *Link) newFlow(d Direction, from, to *peer, rename func(string) (string, bool)) *flow {
	return &flow{
		link: l, direction: d, from: from, to: to, rename: rename, cautious: 1,
		unanswered: map[uint16]*transfer{}, incomplete: map[uint16]bool{},
	}
}

// dispatch handles packets from the broker that is the sender of one flow and the receiver of the other.
func dispatch(b batch, sends, receives *flow) error {
	for _, p := range b.packets {
		switch p.Type() {
		case packet.PUBLISH:
			if err := sends.onPublish(p.(*packet.Publish)); err != nil {
				return err
			}
		case packet.PUBREL:
			sends.onRelease(p.(*packet.Ack).ID)
		case packet.PUBACK, packet.PUBREC:
			receives.onAnswer(p.(*packet.Ack))
		case packet.PUBCOMP:
			receives.onComplete(p.(*packet.Ack).ID)
		case packet.PINGRESP:
		default:
			return fmt.Errorf("%s has sent an unexpected %v", sends.from.name, p.Type())
		}
	}
	return b.err
}

func (f *flow) onPublish(p *packet.Publish) error {
	t := &transfer{Publish: p, arrived: time.Now()}
	switch {
	case p.QoS() > 0:
		// Some brokers exceed the Receive Maximum when they resume a session, so only the packet identifiers are a
		// limit.
		if f.bytes += len(p.Bytes()); f.bytes > maxHeld || len(f.queue) >= 1<<16 {
			return fmt.Errorf("%s has too many messages in flight", f.from.name)
		}
		f.queue = append(f.queue, t)
		f.advance()
	case len(f.to.unsent) > maxUnsent:
		f.drop(t, Slow)
	case f.send(t):
		f.count(func(s *FlowStatus) { s.Forwarded++ })
	}
	return nil
}

// advance sends the messages that the receiver has room for, and acknowledges those that are done, in order.
//
// A dropped message is acknowledged with success, too. The receiver may know its packet identifier from an earlier
// connection, and then needs the PUBREL.
func (f *flow) advance() {
	for ; f.next < len(f.queue) && f.hasRoom(); f.next++ {
		if t := f.queue[f.next]; !t.sent && !t.done && f.send(t) {
			t.sent, f.unanswered[t.ID] = true, t
		}
	}
	for len(f.queue) > 0 && f.queue[0].done {
		t, answer := f.queue[0], packet.PUBACK
		if t.QoS() == 2 {
			answer = packet.PUBREC
		}
		f.from.ack(answer, t.ID)
		f.queue[0] = nil
		f.queue, f.next, f.bytes = f.queue[1:], max(f.next-1, 0), f.bytes-len(t.Bytes())
	}
}

func (f *flow) hasRoom() bool {
	return !f.paused && (f.cautious == 0 || len(f.unanswered) == 0) &&
		len(f.unanswered)+len(f.incomplete) < f.to.window && len(f.to.unsent) <= maxUnsent
}

// send passes a message on. It returns false, and the message is done, if the receiver must not get it.
func (f *flow) send(t *transfer) bool {
	var m packet.Message
	t.View(&m)
	if f.direction == In && m.Topic == f.link.o.StateTopic { // the echo of the will
		t.done = true
		return false
	}
	var wanted bool
	m.Topic, wanted = f.rename(m.Topic)
	o := packet.PublishOpts{
		QoS: min(m.QoS, f.to.maxQoS), Retain: m.Retain && f.to.retains, Dup: t.Dup(), ID: t.ID,
		Expiry: m.Expiry - min(m.Expiry, uint32(time.Since(t.arrived)/time.Second)),
	}
	switch {
	case !wanted:
		f.drop(t, NoFilter)
	case m.HasExpiry && o.Expiry == 0:
		f.drop(t, Expired)
	case len(m.Payload) > f.to.maxPayload || packet.SizeMessage(&m, packet.V5, o) > f.to.maxPacket:
		f.drop(t, TooLarge)
	case topic.CheckName(m.Topic) != nil || topic.Depth(m.Topic) > f.to.maxLevels:
		f.drop(t, Invalid)
	default:
		f.to.unsent = packet.AppendMessage(f.to.unsent, &m, packet.V5, o)
	}
	return !t.done
}

// onAnswer handles the receiver's PUBACK or PUBREC.
func (f *flow) onAnswer(a *packet.Ack) {
	t := f.unanswered[a.ID]
	delete(f.unanswered, a.ID)
	switch {
	case t == nil:
	case !a.Code.Failed():
		if a.Kind == packet.PUBREC {
			f.incomplete[a.ID] = true
		}
		t.done, f.flowed, f.pauses, f.cautious = true, true, 0, max(f.cautious-1, 0)
		f.count(func(s *FlowStatus) { s.Forwarded, s.Problem = s.Forwarded+1, "" })
	case a.Code == packet.NotAuthorized:
		f.drop(t, Denied)
	case a.Code == packet.PacketTooLarge:
		f.drop(t, TooLarge)
	case a.Code == packet.TopicNameInvalid || a.Code == packet.PayloadFormatInvalid:
		f.drop(t, Invalid)
	default:
		t.sent, f.next, f.paused, f.cautious = false, 0, true, cautiousFor
		problem := fmt.Sprintf("%s refuses a message to %.200q: %s", f.to.name, t.Topic(), explain(a.Code, a.ReasonString))
		f.count(func(s *FlowStatus) { s.Retries, s.Problem = s.Retries+1, problem })
		if dueForLog(&f.loggedRefusal) {
			f.link.o.Logger.Warn("leaf: messages wait, still trying", "direction", f.direction.String(), "err", problem)
		}
	}
}

func (f *flow) onRelease(id uint16) {
	if f.to.maxQoS < 2 {
		f.onComplete(id)
		return
	}
	f.to.ack(packet.PUBREL, id)
}

func (f *flow) onComplete(id uint16) {
	delete(f.incomplete, id)
	f.from.ack(packet.PUBCOMP, id)
}

// retry is called at regular intervals. It ends the pause after a refusal: at once at first, and then less often. It
// returns an error if the receiver may have lowered a limit, which only a new CONNACK would show.
func (f *flow) retry() error {
	const slowly = 16
	if !f.paused {
		return nil
	}
	f.pauses++
	f.paused = f.pauses > slowly && f.pauses%slowly != 0
	if f.pauses > staleAfter && f.flowed {
		return fmt.Errorf("%s keeps refusing a message", f.to.name)
	}
	return nil
}

func (f *flow) drop(t *transfer, why Reason) {
	t.done = true
	f.count(func(s *FlowStatus) { s.Dropped[why]++ })
	if dueForLog(&f.loggedDrop[why]) {
		f.link.o.Logger.Warn("leaf: message dropped, counting further ones", "direction", f.direction.String(), "why", why.String(),
			"topic", fmt.Sprintf("%.200s", t.Topic()), "bytes", len(t.Payload()))
	}
}

func (f *flow) count(change func(*FlowStatus)) {
	f.link.update(func(s *Status) { change(&s.Flows[f.direction]) })
}

// dueForLog returns true at most once a minute.
func dueForLog(last *time.Time) bool {
	if time.Since(*last) < time.Minute {
		return false
	}
	*last = time.Now()
	return true
}
