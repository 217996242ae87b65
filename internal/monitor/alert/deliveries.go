package alert

import (
	"maps"
	"slices"
	"time"
)

// Delivery is the result of sending a notification.
type Delivery struct {
	Way      string    `json:"way"`
	Group    string    `json:"group,omitempty"`
	At       time.Time `json:"at"` // time of the last attempt
	Messages int       `json:"messages"`
	Attempts int       `json:"attempts"`
	Error    string    `json:"error,omitempty"` // empty on success
	Again    bool      `json:"again,omitempty"` // another attempt will follow
}

// note remembers a delivery and replaces its previous attempt; mu is held.
func (s *senders) note(d Delivery) {
	s.count(&d)
	if i := slices.IndexFunc(s.done, func(x Delivery) bool { return x.Way == d.Way && x.Group == d.Group && x.Again }); i >= 0 {
		s.done = slices.Delete(s.done, i, i+1)
	}
	if s.done = append(s.done, d); len(s.done) > maxDeliveries {
		s.done = slices.Delete(s.done, 0, 1)
	}
}

// Deliveries returns the latest deliveries, newest last.
func (e *Engine) Deliveries() []Delivery {
	e.senders.mu.Lock()
	defer e.senders.mu.Unlock()
	return slices.Clone(e.senders.done)
}

// Sent counts the notifications for a notifier since the start, by result. Each failed attempt counts.
type Sent struct {
	Delivered uint64
	Again     uint64 // failed and tried again
	Lost      uint64 // dropped, with or without an attempt
}

// count counts a delivery; mu is held.
func (s *senders) count(d *Delivery) {
	x := s.sent[d.Way]
	switch {
	case d.Error == "":
		x.Delivered++
	case d.Again:
		x.Again++
	default:
		x.Lost++
	}
	s.sent[d.Way] = x
}

// Sent returns the counts by notifier. Every configured notifier is included.
func (e *Engine) Sent() map[string]Sent {
	e.senders.mu.Lock()
	defer e.senders.mu.Unlock()
	all := map[string]Sent{}
	for name := range e.senders.ways {
		all[name] = Sent{}
	}
	maps.Copy(all, e.senders.sent)
	return all
}

// Undelivered returns, for each firing alert, the notifiers that lack its last notification: it waits, fails, or was
// given up in one of the deliveries that are remembered.
func (e *Engine) Undelivered() map[Key][]string {
	alerts, all := e.Alerts(), map[Key][]string{}
	waiting, done := e.senders.waiting(), e.Deliveries()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range alerts {
		for _, way := range a.To {
			group := e.plan.Notifiers[way].of(&Message{Alert: a, Labels: e.plan.Probes[a.Probe]})
			first := slices.IndexFunc(done, func(d Delivery) bool { return d.Way == way && d.Group == group && !d.At.Before(a.Told) })
			remembered := first >= 0 && (len(done) < maxDeliveries || done[0].At.Before(a.Told))
			givenUp := remembered && done[first].Error != "" && !done[first].Again
			if givenUp || slices.ContainsFunc(waiting[way], func(m Message) bool { return m.Key == a.Key }) {
				all[a.Key] = append(all[a.Key], way)
			}
		}
	}
	return all
}
