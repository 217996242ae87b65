package broker

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/packet"
)

// sysTopic is a topic below $SYS/broker.
type sysTopic struct {
	name  string
	value func(b *Broker, s *Stats) string
}

func number[T int | int64 | uint64](v T) string { return fmt.Sprint(v) }

// sysTopics have the names that Mosquitto uses. Topics with an empty value are not published.
var sysTopics = []sysTopic{
	{"version", func(b *Broker, _ *Stats) string { return b.options().Version }},
	{"uptime", func(b *Broker, _ *Stats) string {
		return number((b.clock.Now()-b.started)/int64(time.Second)) + " seconds"
	}},
	{"clients/connected", func(_ *Broker, s *Stats) string { return number(s.Connected) }},
	{"clients/active", func(_ *Broker, s *Stats) string { return number(s.Connected) }},
	{"clients/disconnected", func(_ *Broker, s *Stats) string { return number(max(int64(s.Sessions)-s.Connected, 0)) }},
	{"clients/inactive", func(_ *Broker, s *Stats) string { return number(max(int64(s.Sessions)-s.Connected, 0)) }},
	{"clients/total", func(_ *Broker, s *Stats) string { return number(s.Sessions) }},
	{"clients/maximum", func(_ *Broker, s *Stats) string { return number(s.ConnectedMax) }},
	{"clients/expired", func(_ *Broker, s *Stats) string { return number(s.SessionsExpired) }},
	{"clients/connecting", func(_ *Broker, s *Stats) string { return number(s.Connecting) }}, // without a CONNACK yet
	{"messages/received", func(_ *Broker, s *Stats) string { return number(s.PacketsIn) }},
	{"messages/sent", func(_ *Broker, s *Stats) string { return number(s.PacketsOut) }},
	{"messages/stored", func(_ *Broker, s *Stats) string { return number(s.Retained + s.Queued) }},
	{"store/messages/count", func(_ *Broker, s *Stats) string { return number(s.Retained + s.Queued) }},
	{"store/messages/bytes", func(_ *Broker, s *Stats) string { return number(s.RetainedBytes + s.QueuedBytes) }},
	{"store/state", func(_ *Broker, s *Stats) string { return s.Store }},
	{"store/free", func(_ *Broker, s *Stats) string { // bytes on the disk
		if s.DiskFree < 0 {
			return ""
		}
		return number(s.DiskFree)
	}},
	{"tls/days_left", func(b *Broker, s *Stats) string { // whole days until the first certificate expires
		if s.CertificateEnd.IsZero() {
			return ""
		}
		return number(int64(math.Floor(time.Until(s.CertificateEnd).Hours() / 24)))
	}},
	{"tls/faults", func(_ *Broker, s *Stats) string { // listeners that use old certificates because their files have an error
		if s.CertificateEnd.IsZero() {
			return ""
		}
		return number(s.CertificateFaults)
	}},
	{"publish/messages/received", func(_ *Broker, s *Stats) string { return number(s.PublishIn) }},
	{"publish/messages/sent", func(_ *Broker, s *Stats) string { return number(s.PublishOut) }},
	{"publish/messages/dropped", func(_ *Broker, s *Stats) string {
		var n uint64
		for _, d := range s.Dropped {
			n += d
		}
		return number(n)
	}},
	{"authorization/denied/publish", func(_ *Broker, s *Stats) string { return number(s.DeniedPublishes) }},
	{"authorization/denied/subscribe", func(_ *Broker, s *Stats) string { return number(s.DeniedSubscriptions) }},
	{"authorization/revoked", func(_ *Broker, s *Stats) string { return number(s.Revoked) }},
	{"publish/bytes/received", func(_ *Broker, s *Stats) string { return number(s.PayloadIn) }},
	{"publish/bytes/sent", func(_ *Broker, s *Stats) string { return number(s.PayloadOut) }},
	{"bytes/received", func(_ *Broker, s *Stats) string { return number(s.BytesIn) }},
	{"bytes/sent", func(_ *Broker, s *Stats) string { return number(s.BytesOut) }},
	{"retained messages/count", func(_ *Broker, s *Stats) string { return number(s.Retained) }},
	{"subscriptions/count", func(_ *Broker, s *Stats) string { return number(s.Subscriptions) }},
	{"shared_subscriptions/count", func(_ *Broker, s *Stats) string { return number(s.Shared) }},
	{"load/state", func(_ *Broker, s *Stats) string { return s.Load.String() }},
	{"load/lag", func(_ *Broker, s *Stats) string { return number(s.LoopLag.Microseconds()) }}, // of the loops, in microseconds
	{"heap/maximum", func(*Broker, *Stats) string {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return number(m.HeapSys)
	}},
	{"heap/current", func(*Broker, *Stats) string {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return number(m.HeapAlloc)
	}},
}

// rate publishes the averages of a counter over 1, 5 and 15 minutes below load/NAME, per minute.
type rate struct {
	name    string
	counter func(s *Stats) uint64
	last    uint64
	avg     [3]float64
}

func sysRates() []*rate {
	return []*rate{
		{name: "messages/received", counter: func(s *Stats) uint64 { return s.PacketsIn }},
		{name: "messages/sent", counter: func(s *Stats) uint64 { return s.PacketsOut }},
		{name: "publish/received", counter: func(s *Stats) uint64 { return s.PublishIn }},
		{name: "publish/sent", counter: func(s *Stats) uint64 { return s.PublishOut }},
		{name: "publish/dropped", counter: func(s *Stats) (n uint64) {
			for _, d := range s.Dropped {
				n += d
			}
			return n
		}},
		{name: "bytes/received", counter: func(s *Stats) uint64 { return s.BytesIn }},
		{name: "bytes/sent", counter: func(s *Stats) uint64 { return s.BytesOut }},
		{name: "connections", counter: func(s *Stats) uint64 { return s.Connects }},
		{name: "sockets", counter: func(s *Stats) uint64 { return s.Connects + s.Refused }},
	}
}

// add updates the exponentially weighted averages after an interval.
func (r *rate) add(s *Stats, interval time.Duration) {
	now := r.counter(s)
	perMinute := float64(now-r.last) * float64(time.Minute) / float64(interval)
	r.last = now
	for i, minutes := range []float64{1, 5, 15} {
		keep := math.Exp(-interval.Minutes() / minutes)
		r.avg[i] = r.avg[i]*keep + perMinute*(1-keep)
	}
}

// publishSys updates the $SYS topics, and publishes those that have changed.
func (b *Broker) publishSys(ctx context.Context) {
	interval := b.options().SysInterval
	if interval < 0 {
		return
	}
	rates := sysRates()
	b.refreshSys(rates)
	for range clock.Ticks(ctx.Done(), interval) {
		s := b.Stats()
		for _, r := range rates {
			r.add(&s, interval)
		}
		b.refreshSys(rates)
	}
}

// refreshSys updates all topics once.
func (b *Broker) refreshSys(rates []*rate) {
	s := b.Stats()
	t := b.borrow()
	defer b.giveBack(t)
	for _, x := range sysTopics {
		if v := x.value(b, &s); v != "" {
			t.setSys("$SYS/broker/"+x.name, v)
		}
	}
	for _, r := range rates {
		for i, span := range []string{"1min", "5min", "15min"} {
			t.setSys("$SYS/broker/load/"+r.name+"/"+span, strconv.FormatFloat(r.avg[i], 'f', 2, 64))
		}
	}
}

// setSys publishes a value if it has changed. It does not count as a message.
func (t *worker) setSys(name, value string) {
	b := t.b
	if old, ok := b.sys.Get(name); ok && string(old.Payload()) == value {
		return
	}
	p, err := packet.NewPublish(&packet.Message{Topic: name, Payload: []byte(value), Retain: true}, t.now)
	if err != nil {
		b.log.Error("make $SYS message", "topic", name, "err", err)
		return
	}
	b.sys.Set(name, p)
	e := t.routes.Find(p.Topic())
	t.beginMessage(p, 0)
	for i := range e.Subs { // without the store, because the next value will come soon
		t.deliver(&e.Subs[i], e.More[e.Subs[i].To], &publication{msg: p, copies: copies{kept: p}}, 0)
	}
}
