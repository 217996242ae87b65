package disk

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// presenceTargets filters the targets of a presence message. Such messages must not use up the reserve of a full disk,
// and each "online" must be followed by its "offline". So while the disk is full, a slow subscriber loses "online", and
// later loses the matching "offline" as well. The caller holds mu.
func (e *Engine) presenceTargets(m *packet.Publish, to []store.Target) []store.Target {
	full := e.space.full.Load()
	online := store.SaysOnline(m)
	if !full && len(e.missedOnline) == 0 {
		return to
	}
	name := string(m.Topic())
	before := e.missedOnline[name]
	delete(e.missedOnline, name)
	return slices.DeleteFunc(slices.Clone(to), func(t store.Target) bool {
		q := t.To.(*queue)
		loses := slices.Contains(before, q)
		if online {
			loses = full && !q.keepsUp(int(store.MessageSize(m)))
		}
		if loses {
			e.later.lost = append(e.later.lost, loss{q.ClientID(), m, store.DiskFull})
		}
		if loses && online {
			if e.missedOnline == nil {
				e.missedOnline = map[string][]*queue{}
			}
			e.missedOnline[name] = append(e.missedOnline[name], q)
		}
		return loses
	})
}
