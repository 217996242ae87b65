package watch

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/topic"
)

// ListDevices implements track.Tracker.
func (w *Watcher) ListDevices(behind string, limit int, wanted func(*track.DeviceState) bool) []track.DeviceState {
	now := time.Now()
	w.Lock()
	defer w.Unlock()
	var first []track.DeviceState
	var s track.DeviceState // outside of the loop to avoid an allocation for each device
	last := ""              // names after this one are not needed
	order := func(a, b track.DeviceState) int { return strings.Compare(a.Device, b.Device) }
	for name, d := range w.All {
		if name <= behind || (last != "" && name > last) {
			continue
		}
		s = track.DeviceState{Device: name, State: w.stateOf(d, now), Limit: w.Silent}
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
	if w.Sight != nil {
		return first
	}
	for i := range first {
		first[i].Usual = w.All[first[i].Device].UsualInterval()
		first[i].Topic = track.TopicOf(w.Filter, first[i].Device)
		if w.OneDevice != "" && !topic.HasWildcard(w.Filter) { // its name is not its topic
			first[i].Topic = w.Filter
		}
	}
	return first
}

// Forget implements track.Tracker.
func (w *Watcher) Forget(name string) error {
	w.Lock()
	defer w.Unlock()
	switch d := w.All[name]; {
	case slices.Contains(w.Devices, name):
		return fmt.Errorf("forget %.100q: %w", name, track.ErrListedDevice)
	case d == nil:
		return fmt.Errorf("forget %.100q: %w", name, track.ErrNoDevice)
	case !d.Gone:
		w.EndReport(name, d, probe.Forgotten, "", time.Now())
		w.Remove(name, d)
	}
	return nil
}

// stateOf returns the current state of a device. The table is locked.
func (w *Watcher) stateOf(d *device, now time.Time) string {
	switch {
	case w.Sight != nil:
		return w.watchState(d)
	case d.Gone:
		return track.DeviceLeft
	case w.Kind == "online" && (d.Away != 0 || d.Unheard):
		return track.DeviceOffline
	case w.Kind == "online":
		return track.DeviceOnline
	case w.ListeningTime(now)-d.Listened > w.Silent+d.Grace(w.Silent):
		return track.DeviceSilent
	}
	return track.DeviceHeard
}

// RemoveDevice implements track.Tracker.
func (w *Watcher) RemoveDevice(x track.Removal) {
	if w.Sight != nil { // a watch is removed as a whole
		return
	}
	w.Lock()
	defer w.Unlock()
	for name, d := range w.All {
		if !d.Gone && !slices.Contains(w.Devices, name) && (x.Names[name] || x.Topics[track.TopicOf(w.Filter, name)]) {
			w.EndReport(name, d, probe.DeviceRemoved, "", time.Now())
			w.Remove(name, d)
		}
	}
}
