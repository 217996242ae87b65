package zigbee

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// The time of a Zigbee device's last value may be that of a repeat, so its last sign of life is saved with the values.

// SavedSigns are the signs of life behind one gateway. They are stored, so the names in JSON must stay.
type SavedSigns struct {
	Base    string      `json:"base"`
	Devices []savedSign `json:"devices"`
}

type savedSign struct {
	Topic   string    `json:"topic"`
	Address string    `json:"address"`
	Heard   time.Time `json:"heard,omitzero"`
	Offline time.Time `json:"offline,omitzero"`
}

// Save brings the signs of life up to date, and returns those on the topics of the history.
func (n *Networks) Save(from Source) (all []SavedSigns) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, network := range n.read(context.Background(), from, slices.Sorted(maps.Keys(n.all))) {
		saved := SavedSigns{Base: network.Base}
		for name, x := range n.all[network.Base].signs.devices {
			if from.Keeps(name) {
				saved.Devices = append(saved.Devices, savedSign{name, x.address, x.heard, x.offline})
			}
		}
		all = append(all, saved)
	}
	return all
}

// Restore takes the signs of life that were saved at the given time. It must precede the first call of Read.
func (n *Networks) Restore(saved *SavedSigns, at time.Time) {
	now := time.Now()
	c := &cache{signs: signsOfLife{devices: map[string]*lastSign{}}}
	for _, x := range saved.Devices {
		c.signs.devices[x.Topic] = &lastSign{
			address: x.Address, heard: clock.Earlier(x.Heard, now), offline: x.Offline, saved: clock.Earlier(at, now),
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.all == nil {
		n.all = map[string]*cache{}
	}
	n.all[saved.Base] = c
}
