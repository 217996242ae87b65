package monitor

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// The history stores the packets of failed runs only. So that a successful run can be examined too, the packets of the
// last run of each probe and location are kept in memory, within these limits.

const (
	maxPackets = 40  // per run: half from its beginning and half from its end
	longPacket = 300 // maximum length of a packet's text in bytes
)

// forMemory returns a copy of r that is small enough to keep as State.Last. A failed run loses its packets, and a
// successful run keeps a shortened selection.
func forMemory(r probe.Result) *probe.Result {
	all := r.Packets
	r.Packets = nil
	r.Older = nil
	r.Ended = nil
	r.SilentSince = nil
	if r.Class != probe.OK {
		return &r // the history has its packets
	}
	if len(all) > maxPackets {
		all = slices.Concat(all[:maxPackets/2], all[len(all)-maxPackets/2:])
	}
	r.Packets = slices.Clone(all)
	for i, p := range all {
		r.Packets[i].Text = phrase.Shorten(p.Text, longPacket)
	}
	return &r
}

// Packets returns the packets of the run that was scheduled at the given time. It returns nil unless that run succeeded
// and is the latest run of its probe and location.
func (m *Monitor) Packets(of series.Series, scheduled time.Time) []probe.Packet {
	m.mu.Lock()
	defer m.mu.Unlock()
	var last *probe.Result
	if p := m.places[of]; p != nil {
		last = p.Last
	} else if j := m.jobs[of.Probe]; j != nil && of.Location == m.c.Location {
		last = j.here.Last
	}
	if last == nil || last.Scheduled.UnixMicro() != scheduled.UnixMicro() { // the history has microseconds
		return nil
	}
	return last.Packets
}
