package alert

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// offerAgain is the pause after which a receiver is offered what it has rejected. Its server may have been mended.
const offerAgain = time.Hour

// episode identifies an alert from its first message to its end.
type episode struct {
	Key
	fired int64
}

func (a *Alert) episode() episode { return episode{a.Key, a.Fired.UnixNano()} }

// receipt is what one receiver knows of an outage. It is removed when the end has arrived.
type receipt struct {
	Key
	Fired time.Time `json:"fired"`
	// Arrived is when a message last arrived, and Stamp stands for the settings that the receiver had then.
	Arrived time.Time `json:"arrived,omitzero"`
	Stamp   string    `json:"stamp,omitempty"`
	// Owed is when the alert is to be sent again. It is zero unless the last message was given up, or went elsewhere.
	Owed time.Time `json:"owed,omitzero"`
	End  *Message  `json:"end,omitempty"` // the end of the alert, if it was given up
}

// stampOf returns a text that changes with the settings of a receiver. It is short, so that many secrets share it.
func stampOf(way Notifier) string {
	settings, _ := json.Marshal(way) // they are texts
	return fmt.Sprintf("%.2x", sha256.Sum256(settings))
}

// receipt returns the receipt for an alert, and adds it if there is none; mu is held.
func (x *sender) receipt(a *Alert) *receipt {
	r := x.receipts[a.episode()]
	if r == nil {
		r = &receipt{Key: a.Key, Fired: a.Fired}
		x.receipts[a.episode()] = r
	}
	return r
}

// expect records that a message is on its way; mu is held.
func (x *sender) expect(m *Message) {
	r := x.receipt(&m.Alert)
	r.Owed = time.Time{}
	r.End = nil
}

// adapt words a message for a receiver that no earlier message about the alert has reached; mu is held.
func (x *sender) adapt(m *Message) {
	r := x.receipt(&m.Alert)
	m.Missed = m.over() && r.Arrived.IsZero()
	if !m.over() && (r.Arrived.IsZero() || r.Stamp != x.stamp) {
		m.State = Firing
	}
}

// arrived records that a message has arrived at the settings with this stamp; mu is held.
func (x *sender) arrived(m *Message, stamp string, now time.Time) {
	if m.over() {
		delete(x.receipts, m.episode())
		return
	}
	r := x.receipt(&m.Alert)
	r.Arrived = now
	r.Stamp = stamp
	r.Owed = time.Time{}
	if stamp != x.stamp || r.End != nil { // the settings have changed meanwhile, or the end found no room
		r.Owed = now
	}
}

// lost records that a message has not arrived, and when to send it again. The caller holds mu.
func (x *sender) lost(m Message, again time.Time) {
	r := x.receipt(&m.Alert)
	r.Owed = again
	if m.over() {
		r.End = &m
	}
}

// reconsider owes the receiver at once what it lacks, and what arrived while it had other settings; mu is held.
func (x *sender) reconsider(now time.Time) {
	for _, r := range x.receipts {
		if !r.Owed.IsZero() || r.Stamp != x.stamp {
			r.Owed = now
		}
	}
}

// due reports whether the alert of a receipt is to be sent again now; mu is held.
func (x *sender) due(r *receipt, now time.Time) bool {
	if r == nil || r.Owed.IsZero() || now.Before(r.Owed) || x.queued() >= maxWaiting {
		return false
	}
	for _, g := range x.groups {
		if slices.ContainsFunc(g.news, func(m Message) bool { return m.Key == r.Key }) {
			return false
		}
	}
	return true
}

// owed returns the receivers of a firing alert to which it is to be sent again.
func (s *senders) owed(a *Alert, now time.Time) (ways []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range a.To {
		if x := s.ways[name]; x != nil && x.due(x.receipts[a.episode()], now) {
			ways = append(ways, name)
		}
	}
	return ways
}

// offerEnds sends the ends of alerts again that were given up, until they are too old.
func (s *senders) offerEnds(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.ways {
		newest := map[Key]int64{}
		for id := range x.receipts {
			newest[id.Key] = max(newest[id.Key], id.fired)
		}
		for id, r := range x.receipts {
			switch {
			case r.End == nil:
			case now.Sub(r.End.At) >= giveUp, id.fired < newest[id.Key]: // it would close the later alert
				delete(x.receipts, id)
			case x.due(r, now):
				s.queue(x, *r.End)
			}
		}
	}
}

// receipts returns the receipts by receiver, in a fixed order.
func (s *senders) receipts() map[string][]receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string][]receipt{}
	for name, x := range s.ways {
		for _, id := range slices.SortedFunc(maps.Keys(x.receipts), compareEpisodes) {
			all[name] = append(all[name], *x.receipts[id])
		}
	}
	return all
}

func compareEpisodes(a, b episode) int {
	return cmp.Or(cmp.Compare(a.fired, b.fired), cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Probe, b.Probe))
}

// restore takes the receipts of a stored state, after the receivers are set.
func (s *senders) restore(stored *state) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, x := range s.ways {
		for _, r := range stored.Receipts[name] {
			x.receipts[episode{r.Key, r.Fired.UnixNano()}] = &r
		}
		if stored.Receipts == nil {
			x.guessReceipts(stored)
		}
	}
}

// guessReceipts makes the receipts for the state of a release that stored none; mu is held.
func (x *sender) guessReceipts(stored *state) {
	for _, a := range stored.Alerts {
		if !a.Firing() || (a.To != nil && !slices.Contains(a.To, x.name)) {
			continue
		}
		r := x.receipt(&a)
		givenUp := func(d Delivery) bool { return d.Way == x.name && !d.At.Before(a.Told) && d.Error != "" && !d.Again }
		if !slices.ContainsFunc(stored.Deliveries, givenUp) {
			r.Arrived = a.Told
			r.Stamp = x.stamp
		}
	}
	for _, m := range slices.Backward(stored.Waiting[x.name]) { // the oldest message of an outage decides
		r := x.receipt(&m.Alert)
		r.Arrived = m.Fired
		r.Stamp = x.stamp
		if m.State == Firing && m.SeverityBefore == "" {
			r.Arrived = time.Time{}
		}
	}
}

// Arrived is like Alerts, but tells only what has arrived: To has the receivers that have the last message, and Told is
// when a message last arrived. undelivered has the other receivers: their message waits, fails or was given up.
func (e *Engine) Arrived() (alerts []Alert, undelivered map[Key][]string) {
	alerts = e.Alerts()
	undelivered = map[Key][]string{}
	s := &e.senders
	waits := map[string]map[Key]bool{}
	for name, ms := range s.waiting() {
		waits[name] = map[Key]bool{}
		for i := range ms {
			waits[name][ms[i].Key] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range alerts {
		a := &alerts[i]
		ways := a.To
		a.To = nil
		a.Told = time.Time{}
		if !a.Firing() {
			continue
		}
		for _, name := range ways {
			var r receipt
			if x := s.ways[name]; x != nil {
				r = *cmp.Or(x.receipts[a.episode()], &r)
			}
			if r.Arrived.IsZero() || !r.Owed.IsZero() || waits[name][a.Key] {
				undelivered[a.Key] = append(undelivered[a.Key], name)
			} else {
				a.To = append(a.To, name)
			}
			if r.Arrived.After(a.Told) {
				a.Told = r.Arrived
			}
		}
	}
	return alerts, undelivered
}
