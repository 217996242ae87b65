package broker

import (
	"context"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The message path counts no recipients. To tell an operator who has got a message, this file lists the subscribers
// just before it publishes the message, and subtracts those that have lost it at once.

func (p forProgram) PublishAndCount(ctx context.Context, m Message, from snapshot.Origin) (reach snapshot.Reach, err error) {
	b := p.b
	t := tally{connected: map[string]bool{}, sender: from.Client}
	err = b.publishPaced(ctx, m, from, func(p *packet.Publish) error {
		reach.ID = store.TrackedID(p)
		result := make(publishResult, 1)
		receipt := &store.Receipt{Completer: result}
		if closed := b.withWorker(func(w *worker) { t.publish(w, p, receipt) }); closed != nil {
			return closed
		}
		if err := result.waitForOwn(ctx, p); err != nil {
			return err
		}
		for _, clientID := range receipt.Missed {
			delete(t.connected, clientID)
		}
		return nil
	})
	for clientID, connected := range t.connected {
		switch {
		case b.isOwnClient(clientID):
		case connected:
			reach.Sent++
		default:
			reach.Queued++
		}
	}
	return reach, err
}

// tally finds the recipients of one message.
type tally struct {
	sender    string
	connected map[string]bool // by the client identifier of each recipient

	mu   sync.Mutex // guards lost
	lost []event.Event
}

// publish is worker.publishOwn, and notes the recipients.
func (t *tally) publish(w *worker, p *packet.Publish, receipt *store.Receipt) {
	m := &publication{outgoing: outgoing{msg: p}, copies: copies{kept: p}, matches: w.match(p.Topic()), completer: receipt}
	m.inbound.Sender = t.sender
	t.addRecipients(w, m)
	w.ownCounts().Received(p)
	if w.wantsChecked(m.entry) {
		w.emit(w.checkedEvent(nil, p, m.entry))
	}
	stop := w.b.events.Read(t.noteLoss, event.Lost)
	out, err := w.distribute(m)
	stop()
	if out != pending && out != unconfirmed {
		receipt.Done(0, err)
	}
	if m.to != nil {
		t.addMembers(m.to.picked)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.lost {
		if e.Message == p || e.Message == m.kept {
			delete(t.connected, e.ClientID)
		}
	}
}

func (t *tally) noteLoss(e event.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lost = append(t.lost, e)
}

// addRecipients notes the recipients that are known before the message is distributed.
func (t *tally) addRecipients(w *worker, m *publication) {
	if w.b.cluster == nil {
		t.addSubscribers(w, m)
		return
	}
	for _, r := range w.b.cluster.Recipients(m.msg) {
		t.connected[r.ClientID] = r.Connected
	}
}

// addSubscribers notes the subscribers on a single broker, except for the members of shared subscriptions.
func (t *tally) addSubscribers(w *worker, m *publication) {
	readers := w.readCheckFor(m.msg.Topic())
	for i := range m.entry.Subs {
		sub, _ := m.entry.For(&m.entry.Subs[i], false)
		if sub == nil || sub.To.ended() || !w.mayRead(sub.To, m.msg.Topic(), readers) {
			continue
		}
		v := sub.To.view()
		stored := sub.Opts&route.Durable != 0 && w.viaStore(sub, m.msg)
		if !v.forward && (v.io != nil || stored) {
			t.connected[sub.To.ClientID()] = v.io != nil
		}
	}
}

// addMembers notes the chosen members of shared subscriptions. A member may already have read the message and left.
func (t *tally) addMembers(all []picked) {
	for _, k := range all {
		if k.member == nil {
			continue
		}
		v := k.member.To.view()
		if isInProcess := v.reachable && v.io == nil; !isInProcess && !v.forward {
			t.connected[k.member.To.ClientID()] = v.io != nil || !k.stored
		}
	}
}
