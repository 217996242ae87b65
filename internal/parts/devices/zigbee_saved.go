package devices

import (
	"context"
	"maps"
	"slices"
	"time"
)

// The time of a Zigbee device's last value may be that of a repeat, so its last sign of life is saved with the values.

// savedSigns are the signs of life behind one gateway. They are stored, so the names in JSON must stay.
type savedSigns struct {
	Base    string      `json:"base"`
	Devices []savedSign `json:"devices"`
}

type savedSign struct {
	Topic   string    `json:"topic"`
	Address string    `json:"address"`
	Heard   time.Time `json:"heard,omitzero"`
	Offline time.Time `json:"offline,omitzero"`
}

// signsToSave brings the signs of life up to date, and returns those on the topics of the history.
func (a *API) signsToSave(f *feed) (all []savedSigns) {
	a.joined.mu.Lock()
	defer a.joined.mu.Unlock()
	for _, base := range a.updateZigbee(context.Background(), f.broker, slices.Sorted(maps.Keys(a.joined.zigbee)), time.Now()) {
		saved := savedSigns{Base: base}
		for name, x := range a.joined.zigbee[base].signs.devices {
			if f.keeps(name) {
				saved.Devices = append(saved.Devices, savedSign{name, x.address, x.heard, x.offline})
			}
		}
		all = append(all, saved)
	}
	return all
}

// restoreSigns takes the signs of life that were saved at the given time. It must precede the first list of devices.
func (a *API) restoreSigns(saved *savedSigns, at time.Time) {
	now := time.Now()
	z := &zigbeeCache{signs: signsOfLife{devices: map[string]*lastSign{}}}
	for _, x := range saved.Devices {
		z.signs.devices[x.Topic] = &lastSign{
			address: x.Address, heard: notAfter(x.Heard, now), offline: x.Offline, saved: notAfter(at, now),
		}
	}
	a.joined.mu.Lock()
	defer a.joined.mu.Unlock()
	if a.joined.zigbee == nil {
		a.joined.zigbee = map[string]*zigbeeCache{}
	}
	a.joined.zigbee[saved.Base] = z
}
