package probe

import (
	"slices"
	"time"
)

// Removal names what a probe may know of a device that was removed.
type Removal struct {
	Names  map[string]bool // for probes of the kinds silence and online
	Topics map[string]bool
	Fields map[string]bool // of discovered values, which may share their topic with other devices
}

// RemoveDevice forgets a removed device, unless the configuration lists it. Unlike after Forget, a rule matches the
// next bad value, which may come from a new device.
func (p *Probe) RemoveDevice(x Removal) {
	if p.sight != nil { // a watch is removed as a whole
		return
	}
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, d := range t.all {
		switch o := d.Value; {
		case o != nil && !o.Over && name != awaitedKey && (x.Topics[o.Topic] || x.Fields[o.Field]):
			p.endMatch(t, d, DeviceRemoved, "", time.Now())
			o.Over = true
		case o == nil && !d.Gone && !slices.Contains(p.Devices, name) && (x.Names[name] || x.Topics[topicOf(t.filter, name)]):
			t.endAbsence(name, d, DeviceRemoved, time.Now())
			t.remove(name, d)
		}
	}
}
