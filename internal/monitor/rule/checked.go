package rule

import (
	"hash/fnv"

	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// checkedDevices counts the devices whose values a rule has judged. A rule keeps no entry for a good value, so this is
// all that it knows about most devices. It holds only hashes of their names.
type checkedDevices map[uint64]struct{}

// Checked returns the number of devices whose values the rule has judged since it was started or changed.
func (r *Rule) Checked() int {
	r.Lock()
	defer r.Unlock()
	return len(r.checked)
}

// checkedName returns the name of the device of a value.
func (r *Rule) checkedName(s *valueSample) string {
	if s.Device != "" {
		return s.Device
	}
	return r.deviceOf(s.Topic)
}

func (c checkedDevices) add(device string) {
	if len(c) < track.MaxDevices {
		c[hashOfDevice(device)] = struct{}{}
	}
}

func (c checkedDevices) remove(device string) { delete(c, hashOfDevice(device)) }

func hashOfDevice(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // a hash takes everything
	return h.Sum64()
}
