package probe

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// DeviceState is the state of a device.
type DeviceState struct {
	Device string
	// State is one of the constants below.
	State string
	// Heard is the time of the last message, not counting retained ones, or zero.
	Heard time.Time
	// Since is when the device went offline, or when this was noticed. It is zero for a device that is online.
	Since time.Time
	// Longer is true if the device was already offline for an unknown time before Since.
	Longer bool
	// Usual is the median interval between the device's recent messages, or 0 if unknown.
	Usual time.Duration
	// Limit is how long the device may be silent or offline.
	Limit time.Duration
	// Topic is the topic on which the device publishes. It is empty for a device that only an agent knows.
	Topic string
	// Words describes the values of a device that matches a rule.
	Words string
}

// States of devices.
const (
	DeviceHeard   = "heard"   // it sends messages in time
	DeviceSilent  = "silent"  // its messages are overdue
	DeviceOnline  = "online"  // according to its state message
	DeviceOffline = "offline" // according to its state message, or it never sent one
	DeviceLeft    = "gone"    // forgotten, by an operator or after ForgetAfter

	DeviceMatching = "matching" // a rule objects to one of its values
)

// Missing reports whether the device is silent or offline.
func (d *DeviceState) Missing() bool { return d.State == DeviceSilent || d.State == DeviceOffline }

// Share returns the time that the device has been silent or offline, as a fraction of its Limit. The result exceeds 1
// only for a missing device, and is infinite for a missing device that has never sent a message.
func (d *DeviceState) Share(now time.Time) float64 {
	since := d.Heard
	switch d.State {
	case DeviceOnline, DeviceLeft:
		return 0
	case DeviceOffline:
		since = d.Since
	}
	share := math.Inf(1)
	if !since.IsZero() && d.Limit > 0 {
		share = float64(now.Sub(since)) / float64(d.Limit)
	}
	if d.Missing() { // time without a connection does not count, so the state decides
		return max(share, math.Nextafter(1, 2))
	}
	return min(share, 1)
}

// ListDevices returns one page of the devices that pass the filter function wanted. The page has at most limit devices,
// sorted by name. The parameter behind is the last name of the previous page.
func (p *Probe) ListDevices(behind string, limit int, wanted func(*DeviceState) bool) []DeviceState {
	if p.IsRule() {
		return p.listMatches(behind, limit, wanted)
	}
	t := &p.listener.table
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	var first []DeviceState
	var s DeviceState // outside of the loop to avoid an allocation for each device
	last := ""        // names after this one are not needed
	order := func(a, b DeviceState) int { return strings.Compare(a.Device, b.Device) }
	for name, d := range t.all {
		if name <= behind || (last != "" && name > last) {
			continue
		}
		s = DeviceState{Device: name, State: p.stateOf(t, d, now), Limit: p.Silent}
		if d.Heard != 0 {
			s.Heard = time.UnixMilli(d.Heard).UTC()
		}
		if d.Away != 0 {
			s.Since = time.UnixMilli(d.Away).UTC()
			s.Longer = d.Longer
		}
		if !wanted(&s) {
			continue
		}
		if first = append(first, s); len(first) == 2*limit { // rarely, so that sorting costs little
			slices.SortFunc(first, order)
			first = first[:limit]
			last = first[limit-1].Device
		}
	}
	slices.SortFunc(first, order)
	first = first[:min(len(first), limit)]
	// A watch receives no messages, so it knows neither intervals nor topics.
	if p.sight != nil {
		return first
	}
	for i := range first {
		first[i].Usual = t.all[first[i].Device].usual()
		first[i].Topic = topicOf(t.filter, first[i].Device)
		if p.oneDevice != "" && !topic.HasWildcard(t.filter) { // its name is not its topic
			first[i].Topic = t.filter
		}
	}
	return first
}

// Errors of Forget.
var (
	ErrNoDevice     = errors.New("the probe does not know this device here")
	ErrListedDevice = errors.New("the probe's configuration requires this device")
)

// Forget makes the probe ignore a device until the device sends a message again or reports that it is online. A rule
// ignores the device until its value is good.
func (p *Probe) Forget(name string) error {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	switch d := t.all[name]; {
	case p.IsRule():
		return p.forgetValues(t, name)
	case slices.Contains(p.Devices, name):
		return fmt.Errorf("forget %.100q: %w", name, ErrListedDevice)
	case d == nil:
		return fmt.Errorf("forget %.100q: %w", name, ErrNoDevice)
	case !d.Gone:
		t.endAbsence(name, d, Forgotten, time.Now())
		t.remove(name, d)
	}
	return nil
}

// stateOf returns the current state of a device. The table is locked.
func (p *Probe) stateOf(t *deviceTable, d *device, now time.Time) string {
	switch {
	case p.sight != nil:
		return p.watchState(d)
	case d.Gone:
		return DeviceLeft
	case p.Kind == "online" && (d.Away != 0 || d.Unheard):
		return DeviceOffline
	case p.Kind == "online":
		return DeviceOnline
	case t.time(now)-d.Listened > p.Silent+d.grace(p.Silent):
		return DeviceSilent
	}
	return DeviceHeard
}
