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

// note records a delivery, replacing the record of its previous attempt; mu is held.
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

// Sent counts one receiver's notifications since the program started, by outcome. Each failed attempt is counted
// separately.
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

// Sent returns the counts by receiver. Every configured receiver is included.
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
