package disk

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// presenceTargets returns the targets that should get the presence message m. The caller holds mu.
//
// While the disk is full, slow subscribers do not get "online" messages, which would use up the disk's reserve. A
// subscriber that missed an "online" does not get the matching "offline" either, so that the two always come in pairs.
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
