package disk

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// presenceTargets returns the sessions that get a presence message. These messages must not use up the reserve of a
// full disk, and "offline" must follow each "online". So a subscriber that does not keep up loses both messages of the
// connections that begin while the disk is full. The caller holds mu.
func (e *Engine) presenceTargets(m *packet.Publish, to []store.Target) []store.Target {
	full := e.space.full.Load()
	online := store.SaysOnline(m)
	if !full && len(e.untold) == 0 {
		return to
	}
	name := string(m.Topic())
	before := e.untold[name]
	delete(e.untold, name)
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
			if e.untold == nil {
				e.untold = map[string][]*queue{}
			}
			e.untold[name] = append(e.untold[name], q)
		}
		return loses
	})
}
