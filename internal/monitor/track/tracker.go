package track

import (
	"errors"
	"io"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Tracker is a kind of probe that remembers devices. Pass it to probe.Compile before you call its other methods. They
// may be called at any time, also during a run.
type Tracker interface {
	probe.Stateful

	// SetMaintenance tells the probe about maintenance windows, during which devices do not count as silent or absent.
	// The callback returns how much of a given period is maintenance.
	SetMaintenance(within func(from, to time.Time) time.Duration)
	// Acknowledge tells the probe that the alerts have got a result, so that later results omit its ends. Results must
	// be acknowledged in order, each before the next scheduled run.
	Acknowledge(*probe.Result)

	// ListDevices returns one page of the devices that pass the filter function wanted. The page has at most limit
	// devices, sorted by name. The parameter behind is the last name of the previous page.
	ListDevices(behind string, limit int, wanted func(*DeviceState) bool) []DeviceState
	// Forget makes the probe ignore a device until the device sends a message again or reports that it is online. A
	// rule ignores the device until its value is good.
	Forget(name string) error
	// RemoveDevice forgets a removed device, unless the configuration lists it. Unlike after Forget, a rule matches the
	// next bad value, which may come from a new device.
	RemoveDevice(Removal)

	// TakeDevices copies the known devices from the probe that this one replaces. If the two are of different kinds, it
	// only ends what the old one has reported.
	TakeDevices(before Tracker)
	// FinalEnds returns the unacknowledged ends, and one for each report that still stands. It changes nothing.
	FinalEnds() []probe.Match

	// ReadDevices loads a file. Call it before the first run. After an error it keeps the devices read so far.
	ReadDevices(io.Reader) error
	// WriteDevices writes a whole file, and AppendDevices adds the changes since the last write.
	WriteDevices(io.Writer) error
	AppendDevices(io.Writer) error
	// JudgeWaiting judges the values that wait for the next run. Call it before the last write.
	JudgeWaiting()
	// KnowsDevices reports whether there are devices to store.
	KnowsDevices() bool
	// NeedsRewrite reports whether the regular save should write all devices.
	NeedsRewrite() bool
	// DevicesChanged reports whether a device has appeared, failed, returned or been forgotten since the last write, or
	// whether its absence has grown by a step.
	DevicesChanged() bool
}

// Removal names what a probe may know of a device that was removed.
type Removal struct {
	Names  map[string]bool // for probes of the kinds silence and online
	Topics map[string]bool
	Fields map[string]bool // of discovered values, which may share their topic with other devices
}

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

// Errors of Forget.
var (
	ErrNoDevice     = errors.New("the probe does not know this device here")
	ErrListedDevice = errors.New("the probe's configuration requires this device")
)
