package snapshot

import (
	"fmt"
	"math"
	"runtime"
	"time"
)

// Sys turns Stats into the topics below $SYS/broker/, with the names that Mosquitto uses. It is not safe for concurrent
// use.
type Sys struct {
	Version string
	// The caller counts the messages in flight and the sessions of forwards, because that is too slow for Stats.
	Inflight, Forwards int

	last     map[string]uint64     // the counters at the last call of Advance
	averages map[string][3]float64 // their rates per minute, over the spans
}

// spans are the minutes over which rates are averaged.
var spans = [3]float64{1, 5, 15}

// Advance updates the exponentially weighted averages after an interval.
func (y *Sys) Advance(s *Stats, interval time.Duration) {
	if y.averages == nil {
		y.averages = map[string][3]float64{}
	}
	now := map[string]uint64{}
	for _, c := range s.counters() {
		now[c.name] = c.n
		perMinute := float64(c.n-y.last[c.name]) * float64(time.Minute) / float64(interval)
		average := y.averages[c.name]
		for i, minutes := range spans {
			keep := math.Exp(-interval.Minutes() / minutes)
			average[i] = average[i]*keep + perMinute*(1-keep)
		}
		y.averages[c.name] = average
	}
	y.last = now
}

// Each calls f with the name and the value of each topic.
func (y *Sys) Each(s *Stats, uptime time.Duration, f func(name, value string)) {
	put := func(name string, value any) { f("$SYS/broker/"+name, fmt.Sprint(value)) }
	clients := s.Sessions - y.Forwards
	absent := max(int64(clients)-s.Connected, 0)
	put("version", y.Version)
	put("uptime", fmt.Sprint(int64(uptime/time.Second), " seconds"))
	put("clients/connected", s.Connected)
	put("clients/active", s.Connected)
	put("clients/disconnected", absent)
	put("clients/inactive", absent)
	put("clients/total", clients)
	put("clients/maximum", s.ConnectedMax)
	put("clients/expired", s.SessionsExpired)
	put("clients/connecting", s.Connecting)
	put("messages/received", s.PacketsIn)
	put("messages/sent", s.PacketsOut)
	put("messages/inflight", y.Inflight)
	put("messages/stored", s.Retained+s.Queued)
	put("store/messages/count", s.Retained+s.Queued)
	put("store/messages/bytes", s.RetainedBytes+s.QueuedBytes)
	put("store/state", s.Store)
	if s.DiskFree >= 0 {
		put("store/free", s.DiskFree)
	}
	if !s.CertificateEnd.IsZero() {
		put("tls/days_left", int64(math.Floor(time.Until(s.CertificateEnd).Hours()/24)))
		put("tls/faults", s.CertificateFaults)
	}
	put("publish/messages/received", s.PublishIn)
	put("publish/messages/sent", s.PublishOut)
	put("publish/messages/dropped", s.dropped())
	put("authorization/denied/publish", s.DeniedPublishes)
	put("authorization/denied/subscribe", s.DeniedSubscriptions)
	put("authorization/revoked", s.Revoked)
	put("publish/bytes/received", s.PayloadIn)
	put("publish/bytes/sent", s.PayloadOut)
	put("bytes/received", s.BytesIn)
	put("bytes/sent", s.BytesOut)
	put("retained messages/count", s.Retained)
	put("subscriptions/count", s.Subscriptions)
	put("shared_subscriptions/count", s.Shared)
	put("load/state", s.Load)
	put("load/lag", s.LoopLag.Microseconds())
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	put("heap/maximum", m.HeapSys)
	put("heap/current", m.HeapAlloc)
	for _, c := range s.counters() {
		for i, minutes := range spans {
			put(fmt.Sprintf("load/%s/%vmin", c.name, minutes), fmt.Sprintf("%.2f", y.averages[c.name][i]))
		}
	}
}

// counter is a figure whose rates are published below load/NAME.
type counter struct {
	name string
	n    uint64
}

func (s *Stats) counters() []counter {
	return []counter{
		{"messages/received", s.PacketsIn}, {"messages/sent", s.PacketsOut},
		{"publish/received", s.PublishIn}, {"publish/sent", s.PublishOut}, {"publish/dropped", s.dropped()},
		{"bytes/received", s.BytesIn}, {"bytes/sent", s.BytesOut},
		{"connections", s.Connects}, {"sockets", s.Connects + s.Refused},
	}
}

func (s *Stats) dropped() (n uint64) {
	for _, d := range s.Dropped {
		n += d
	}
	return n
}
