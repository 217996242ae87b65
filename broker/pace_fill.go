package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// queueSample is one measurement of the queues that a message goes to.
type queueSample struct {
	readers   readCheck
	totals    sess.Totals // see storedTotals
	hasTotals bool
}

// measureQueues measures the queues of the connected subscribers of a message. The result is valid until the next call.
func (w *worker) measureQueues(o *store.Offer, e *route.Entry[*session]) []store.Fill {
	w.fills = w.fills[:0]
	sample := queueSample{readers: w.readCheckFor(o.Topic)}
	o.Further = len(e.Groups) + e.FurtherCopies()
	for i := range e.Subs {
		sub, _ := e.For(&e.Subs[i], e.Subs[i].To.ClientID() == o.Publisher)
		if f, ok := w.fillOf(sub, o, &sample); ok {
			w.fills = append(w.fills, f)
		}
	}
	for _, g := range e.Groups {
		var group store.GroupFill
		members := g.Members()
		for i := range members {
			if f, ok := w.fillOf(&members[i], o, &sample); ok {
				group.Add(f)
			} else if s := members[i].To; s.load.Load() >= 0 && !w.mayRead(s, o.Topic, sample.readers) {
				group.Partial = true
			}
		}
		if group.Members > 0 {
			w.fills = append(w.fills, group.Fill("$share/"+g.Name()+"/"+g.Filter().Filter))
		}
	}
	w.fills = w.b.shape.appendClusterFills(w.fills, *o)
	return w.fills
}

// fillOf returns how full a subscriber's queue would be after adding a message. ok is false if the subscriber does not
// get the message, if publishers never wait for this subscriber, or if the cluster holds the queue. sub may be nil.
func (w *worker) fillOf(sub *route.Sub[*session], o *store.Offer, sample *queueSample) (f store.Fill, ok bool) {
	if sub == nil || sub.To.forward || sub.To.load.Load() < 0 {
		return f, false
	}
	s := sub.To
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reachable() || !w.mayReadLocked(s, o.Topic, sample.readers):
		return f, false
	case s.io == nil:
		return w.queueFill(s, 1, o.Size, sample), true
	case o.QoS == 0 || sub.QoS == 0 || w.b.shape.routesInStore():
		return f, false
	}
	subscriptions := len(s.subs.All())
	return w.queueFill(s, o.AllCopies(1, subscriptions), o.AllCopies(o.Size, subscriptions), sample), true
}

// queueFill returns how full a session's queue would be after adding the copies of a message, which together have this
// size. The caller holds s.mu.
func (w *worker) queueFill(s *session, copies, size int, sample *queueSample) store.Fill {
	n := s.out.Send.Queued()
	bytes := s.out.Send.QueueBytes
	if h := s.held; h != nil {
		reliable, _ := h.Reliable()
		n += reliable + h.Stored()
		bytes += h.Bytes()
	}
	limits := w.b.memoryQueues.fit(w.opts, s)
	if s.store != nil {
		storedMessages, storedBytes := s.store.Queued()
		if storedMessages > 0 {
			limits = w.opts.storedLimits().With(s.storedQuota(w.opts)).Within(sample.storedTotals(w.b), storedMessages, storedBytes)
		}
		n += storedMessages
		bytes += storedBytes
	}
	if w.b.shape.routesInStore() && s.io != nil { // it counts a message until its acknowledgement
		n += s.out.Send.Live()
		bytes += s.out.Send.Bytes
	}
	percent := limits.Percent(sess.WithCopies(n, copies), bytes, size)
	return store.Fill{Of: s.ClientID(), Percent: percent, Expected: percent, Taken: s.taken, InProcess: s.io == nil}
}

// storedTotals returns the total size of all queues in the store. It asks the store once for each sample.
func (x *queueSample) storedTotals(b *Broker) sess.Totals {
	if !x.hasTotals {
		all := b.store.Stats()
		x.totals = sess.Totals{Messages: int64(all.Queued), Bytes: all.QueuedBytes, Crowd: b.pacing.Len()}
		x.hasTotals = true
	}
	return x.totals
}

// ownFill returns how full the queue of a publisher is, in percent.
func (w *worker) ownFill(s *session) int {
	if s.forward || len(s.subs.All()) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return w.queueFill(s, 1, 0, new(queueSample)).Percent
}

// reviewQueues measures the queues with a backlog again, and logs the subscribers that are slow.
func (b *Broker) reviewQueues() {
	x := &b.pacing
	if x.Len() == 0 {
		return
	}
	x.reviewing.Lock()
	defer x.reviewing.Unlock()
	w := b.borrow()
	defer b.giveBack(w)
	measure := func(o store.Offer) []store.Fill {
		return w.measureQueues(&o, w.find(o.Topic))
	}
	for _, warning := range x.Review(measure, w.nowNano) {
		b.log.Warn(warning.Text, "client", warning.Client, "min_rate", x.MinRate)
	}
}
