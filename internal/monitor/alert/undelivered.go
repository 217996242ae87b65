package alert

import "slices"

// Undelivered returns, for each firing alert, the notifiers that lack its last notification: it waits, fails, or was
// given up in one of the deliveries that are remembered.
func (e *Engine) Undelivered() map[Key][]string {
	alerts, all := e.Alerts(), map[Key][]string{}
	waiting, done := e.senders.waiting(), e.senders.deliveries()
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
