package uptime

import (
	"context"
	"slices"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
)

// StateChanges has the changes of the values that say whether declared devices are online, by field. The newest change
// comes first.
type StateChanges map[string][]current.Value

// maxStateChanges limits the changes of one field that a line shows.
const maxStateChanges = 1000

// ReadEarlier adds the changes before the current values, back to the last message before the given time.
func (c StateChanges) ReadEarlier(ctx context.Context, h *recorder.Store, index *declared.Index, from time.Time) error {
	topics := map[string]bool{}
	senders := map[string]current.Sender{}
	for _, list := range c {
		if v := list[0]; v.Changed.After(from) {
			topics[v.Topic] = true
			senders[v.Topic] = v.Sender
		}
	}
	hasRoom := func(field string) bool { return c[field] != nil && len(c[field]) < maxStateChanges }
	return readTopics(ctx, h, topics, from, func(m *recorder.Record) {
		for _, r := range index.Read(new(feed.MessageOf(m)), senders[m.Topic], hasRoom) {
			switch oldest := &c[r.Field][len(c[r.Field])-1]; {
			case m.Time().After(oldest.Changed):
			case oldest.Text == r.Text:
				oldest.Changed = m.Time()
			default:
				c[r.Field] = append(c[r.Field], current.Value{Reading: r, Changed: m.Time()})
			}
		}
	})
}

// ApplyTo applies the changes to a device in their order. Its line begins when all its sources have spoken.
func (c StateChanges) ApplyTo(x *Record, index *declared.Index, entities []*declared.Entity) {
	var all []current.Value
	for field := range declared.SourcesOfState(entities) {
		if list := c[field]; list != nil {
			all = append(all, list...)
			x.Known = max(x.Known, list[len(list)-1].Changed.UnixMilli())
			x.Traced = true
		}
	}
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b current.Value) int { return a.Changed.Compare(b.Changed) })
	values := declared.Values{}
	for i, v := range all {
		values[v.Field] = &v
		s := stay{from: v.Changed.UnixMilli(), to: Open()}
		if i+1 < len(all) {
			s.to = all[i+1].Changed.UnixMilli()
		}
		if s.from >= x.Known && values.AnyAvailable(entities).Text == declared.On {
			x.stays = append(x.stays, s)
		}
	}
}
