package broker

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// onAck handles a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *conn) onAck(t *worker, typ packet.Type, b []byte, hdr int) error {
	id, code, err := packet.ParseAck(b, hdr, c.ver)
	if err != nil {
		return c.failMalformed(t, b, err)
	}
	if typ == packet.PUBREL {
		return c.onPubrel(t, id)
	}
	if t.acks = append(t.acks, sess.Ack{Type: typ, Code: code, ID: id}); len(t.acks) == maxAcks || t.taps != nil {
		c.takeAcks(t)
	}
	return nil
}

// takeAcks handles the acknowledgements of the batch, and sends the messages that have waited for them.
func (c *conn) takeAcks(t *worker) {
	s, done := c.s, false
	s.mu.Lock()
	for _, a := range t.acks {
		r := s.out.Acked(a.Type, a.ID, a.Code)
		done = done || r.Done
		if s.store != nil && r.Slot.Flags&qos.Durable != 0 {
			switch {
			case r.Done:
				t.finished = append(t.finished, r.Slot.LSN)
			case r.Recorded && !s.store.RecordPubrec(a.ID, &qos2Recorder{t.b, s, s.io}, uint64(a.ID)|pubrecToken):
				s.out.Send.Hold(a.ID, qos.Recorded)
				continue
			}
		}
		if r.Send != 0 {
			t.answerAck(r.Send, c.ver, a.ID, r.Code)
		}
	}
	if len(t.finished) > 0 {
		t.finishStored(s.store)
	}
	t.acks, t.finished = t.acks[:0], t.finished[:0]
	waits := done && (s.out.Send.Queued() > 0 || s.out.Send.Pending() || s.held != nil ||
		s.store != nil && (s.storeHasMore || s.storeReady.Load()))
	if done && s.member {
		s.updateLoad()
	}
	s.mu.Unlock()
	if t.completePublishes(); waits {
		t.pump(s)
	}
	if done && c.retainedJobs != nil {
		c.continueRetained(t)
	}
}

// finishStored tells the store about t.finished. completePublishes must follow, when no session is locked.
func (t *worker) finishStored(q store.Session) {
	if f, ok := q.(store.Finisher); ok {
		t.completed = f.Finish(t.finished, t.completed)
	} else {
		q.Ack(t.finished...)
	}
}

// completePublishes tells publishers about messages that need not be stored, because their subscribers have them.
func (t *worker) completePublishes() {
	for rest := t.completed; len(rest) > 0; {
		n := 1
		if s, ok := rest[0].To.(*session); ok {
			for n < len(rest) && rest[n].To == store.Completer(s) {
				n++
			}
			s.addResults(rest[:n], nil)
		} else {
			rest[0].To.Done(rest[0].Token, nil)
		}
		rest = rest[n:]
	}
	clear(t.completed)
	t.completed = t.completed[:0]
}

// onPubrel finishes receiving a QoS 2 message [MQTT-4.3.3-11].
func (c *conn) onPubrel(t *worker, id uint16) error {
	code := c.inbound().Release(id)
	again := c.calls != nil && len(c.calls.pending) > 0 // an earlier PUBREL for the same message may still wait for the store
	if c.s.durable() && (code == packet.Success || again) {
		return c.callStore(t, func(tok uint64) bool { return c.s.store.RecordPubrel(id, c, tok) }, func(t *worker, err error) error {
			if err != nil {
				return c.endConnection(t, packet.UnspecifiedError, "release: "+err.Error())
			}
			t.answerAck(packet.PUBCOMP, c.ver, id, code)
			return nil
		})
	}
	t.answerAck(packet.PUBCOMP, c.ver, id, code)
	return nil
}

// answerAck sends a PUBACK, PUBREC, PUBREL or PUBCOMP to the client whose turn it is.
func (t *worker) answerAck(typ packet.Type, v packet.Version, id uint16, code packet.Reason) {
	t.answers = packet.AppendAck(t.answers, typ, v, id, code)
	t.counts.out[typ]++
}

// recordPublish lets the store record the packet identifier of a QoS 2 message. pumpWindow sends the message after
// that. The caller holds s.mu.
func (t *worker) recordPublish(s *session, id uint16, lsn uint64) {
	if s.store.RecordPublish(lsn, id, &qos2Recorder{t.b, s, s.io}, uint64(id)) {
		s.out.Send.Hold(id, qos.Sent)
	}
}

// recordUnanswered repeats the calls of recordPublish and RecordPubrec that the store did not finish for the last
// connection. The caller holds s.mu.
func (t *worker) recordUnanswered(s *session) {
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		switch {
		case id == 0 || s.store == nil:
		case x.State == qos.Held:
			t.recordPublish(s, id, x.LSN)
		case x.State == qos.Recorded && s.store.RecordPubrec(id, &qos2Recorder{t.b, s, s.io}, uint64(id)|pubrecToken):
			s.out.Send.Settle(id, qos.Recorded)
			t.answerAck(packet.PUBREL, s.ver, id, packet.Success)
		}
		return true
	})
}

// recordUnacknowledged tells the store what is in flight when a connection ends, so that it stays in flight over a
// restart or a move to another node [MQTT-4.4.0-1]. The caller holds s.mu.
func (s *session) recordUnacknowledged() {
	if !s.keepsIDs() {
		return
	}
	overtaken, last := false, uint64(0) // retained messages and those of shared subscriptions may go first
	for x := range s.storedInFlight {
		overtaken, last = overtaken || x.LSN < last, x.LSN
	}
	var rank uint16
	for x := range s.storedInFlight {
		if overtaken {
			rank++
		}
		if overtaken || x.QoS == 1 {
			s.store.RecordUnacknowledged(x.LSN, x.ID, rank)
		}
	}
}

// storedInFlight yields the messages from the store that are in the window. The caller holds s.mu.
func (s *session) storedInFlight(yield func(*qos.Slot) bool) {
	for id, x := range s.out.Send.Unacked {
		if id == 0 || x.Flags&qos.Durable != 0 && !yield(x) {
			return
		}
	}
}

// qos2Recorder gets the store's results for the outgoing QoS 2 messages of a session. The token is the packet
// identifier, plus pubrecToken for a PUBREC.
type qos2Recorder struct {
	b  *Broker
	s  *session
	io *transport.Conn // the connection at the time of the call
}

const pubrecToken = 1 << 16

// Done implements store.Completer.
func (o *qos2Recorder) Done(tok uint64, err error) {
	if err == store.ErrSessionLost { // the cluster evicts the connection
		return
	}
	t := o.b.borrow()
	defer o.b.giveBack(t)
	s, id := o.s, uint16(tok)
	s.mu.Lock()
	if err != nil { // the next connection will repeat the call
		if s.connection() != nil && s.io == o.io {
			s.io.Close(fmt.Errorf("store the state of a QoS 2 message: %w", err))
		}
		s.mu.Unlock()
		o.b.log.Error("the state of a QoS 2 message cannot be stored", "client", s.ClientID(), "err", err)
		return
	}
	switch {
	case s.liveState == nil: // the session has ended
	case tok&pubrecToken != 0:
		if s.out.Send.Settle(id, qos.Recorded) && s.io != nil {
			t.sendPubrel(s, id)
		}
	default:
		if s.out.Send.Settle(id, qos.Held); s.io != nil && s.held != nil {
			defer s.io.Wake() // retained messages may wait for this one
		}
	}
	s.mu.Unlock()
	t.pump(s) // the results come in any order, the messages leave in theirs
}

// Delayed implements store.DelayObserver. While the disk has no room, QoS 0 messages do not wait for it.
func (o *qos2Recorder) Delayed(uint64) {
	t := o.b.borrow()
	defer o.b.giveBack(t)
	if o.s.mu.Lock(); o.s.connection() != nil && o.s.held != nil {
		t.flushHeld(o.s)
	}
	t.unlock(o.s)
}
