package probe

import "hash/fnv"

// checkedDevices counts the devices whose values a rule has judged. A rule keeps no entry for a good value, so this is
// all that it knows about most devices. It holds only hashes of their names.
type checkedDevices struct {
	scope  string // the Probe.scope to which they belong
	hashes map[uint64]struct{}
}

// Checked returns the number of devices whose values the rule has judged since it was started or changed.
func (p *Probe) Checked() int {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rule.checked.scope != p.scope {
		return 0
	}
	return len(t.rule.checked.hashes)
}

// checkedName returns the name of the device of a value.
func (p *Probe) checkedName(s *valueSample) string {
	if s.Device != "" {
		return s.Device
	}
	return p.deviceOf(s.Topic)
}

func (c *checkedDevices) add(scope, device string) {
	if c.hashes == nil || c.scope != scope {
		*c = checkedDevices{scope, map[uint64]struct{}{}}
	}
	if len(c.hashes) < maxDevices {
		c.hashes[hashOfDevice(device)] = struct{}{}
	}
}

func (c *checkedDevices) remove(device string) { delete(c.hashes, hashOfDevice(device)) }

func hashOfDevice(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // a hash takes everything
	return h.Sum64()
}
