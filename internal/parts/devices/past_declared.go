package devices

import (
	"context"
	"maps"
	"slices"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
)

// stateChanges has the changes of the values that say whether declared devices are online, by field. The newest change
// comes first.
type stateChanges map[string][]current.Value

// maxStateChanges limits the changes of one field that a line shows.
const maxStateChanges = 1000

// traceDeclared reads from the history when the given declared devices were online.
func (a *API) traceDeclared(ctx context.Context, h *recorder.Store, some []*subject, from time.Time) error {
	if len(some) == 0 {
		return nil
	}
	fields := map[string]bool{}
	for _, x := range some {
		maps.Copy(fields, declared.SourcesOfState(x.declared().entities))
	}
	changes := stateChanges{}
	for field, v := range a.values.Declared(func(field string) bool { return fields[field] }) {
		changes[field] = []current.Value{*v}
	}
	if err := changes.readEarlier(ctx, h, a.values.Index(), from); err != nil {
		return err
	}
	for _, x := range some {
		changes.setStays(x)
	}
	return nil
}

// readEarlier adds the changes before the current values, back to the last message before the given time.
func (c stateChanges) readEarlier(ctx context.Context, h *recorder.Store, index *declared.Index, from time.Time) error {
	of := newSenders()
	senders := map[string]current.Sender{}
	for _, list := range c {
		if v := list[0]; v.Changed.After(from) {
			of.Topics[v.Topic] = true
			senders[v.Topic] = v.Sender
		}
	}
	if len(of.Topics) == 0 {
		return nil
	}
	hasRoom := func(field string) bool { return c[field] != nil && len(c[field]) < maxStateChanges }
	return h.ReadBack(ctx, recorder.Period{From: from.Add(-latestWithin)}, of, func(m *recorder.Record) bool {
		for _, r := range index.Read(new(feed.MessageOf(m)), senders[m.Topic], hasRoom) {
			switch oldest := &c[r.Field][len(c[r.Field])-1]; {
			case m.Time().After(oldest.Changed):
			case oldest.Text == r.Text:
				oldest.Changed = m.Time()
			default:
				c[r.Field] = append(c[r.Field], current.Value{Reading: r, Changed: m.Time()})
			}
		}
		if m.Time().Before(from) {
			delete(of.Topics, m.Topic)
		}
		return len(of.Topics) > 0
	})
}

// setStays applies the changes to a device in their order. Its line begins when all its sources have spoken.
func (c stateChanges) setStays(x *subject) {
	entities := x.declared().entities
	var all []current.Value
	for field := range declared.SourcesOfState(entities) {
		if list := c[field]; list != nil {
			all = append(all, list...)
			x.known = max(x.known, list[len(list)-1].Changed.UnixMilli())
			x.traced = true
		}
	}
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b current.Value) int { return a.Changed.Compare(b.Changed) })
	values := declared.Values{}
	for i, v := range all {
		values[v.Field] = &v
		s := stay{from: v.Changed.UnixMilli(), to: time.Now().Add(day).UnixMilli()}
		if i+1 < len(all) {
			s.to = all[i+1].Changed.UnixMilli()
		}
		if s.from >= x.known && values.Online(x.declarations, entities).Text == declared.On {
			x.stays = append(x.stays, s)
		}
	}
}
