package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// startSmallDisk starts a broker with a disk of 64 MiB.
func startSmallDisk(t *testing.T, o Options) (*running, *limitfs.FS) {
	t.Helper()
	fs := limitfs.New(vfs.NewMem(), 64<<20)
	o.DataDir = "data"
	o.dataFS = fs
	o.ShutdownGrace = 3 * time.Second
	o.tuneDisk = func(d *disk.Options) { d.ReserveBytes = 256 << 10 } // a large file is slow with the race detector
	if o.SysInterval == 0 {
		o.SysInterval = -1
	}
	return start(t, o), fs
}

// waitForStore waits for a state of the store.
func (r *running) waitForStore(state string) {
	r.t.Helper()
	wait.Until(r.t, "the store is "+state, func() bool { return r.Stats().Store == state })
}

// connectOld connects with version 3.1.1 and a durable session.
func (r *running) connectOld(id string) *peer {
	p, _ := r.connect(packet.Connect{ClientID: id, Version: packet.V311})
	return p
}

// publishRaw sends a PUBLISH in the peer's version.
func (p *peer) publishRaw(m *packet.Publish, o packet.PublishOpts) {
	p.t.Helper()
	o.ID, o.QoS, o.Retain = m.ID, m.QoS(), m.Retain()
	p.raw(packet.AppendPublish(nil, m, p.v, o))
}

// publishAccepted sends a PUBLISH and expects success.
func (p *peer) publishAccepted(m *packet.Publish, o packet.PublishOpts) {
	p.t.Helper()
	p.publishRaw(m, o)
	if a := expect[*packet.Ack](p); a.Code.Failed() || a.ID != m.ID {
		p.t.Fatalf("got %v", a)
	}
	if m.QoS() == 2 {
		p.send(pubrel(m.ID))
		expect[*packet.Ack](p)
	}
}

// TestDiskIsFull checks that QoS 1 and 2 messages for an absent client are refused, while others and deliveries
// continue, and that everything works again when there is space.
func TestDiskIsFull(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r, fs := startSmallDisk(t, Options{IO: io, SysInterval: time.Second})
		r.leaveSession("s", "a")
		p := r.client("p")
		live := r.client("live")
		live.subscribe("a", 0)
		live.subscribe("r", 0)
		p.publishAcked(message("a", "one", 1, 1))
		p.publishAcked(message("a", "two", 2, 2))
		for range 2 {
			expect[*packet.Publish](live)
		}
		fs.SetFree(1 << 20)
		r.waitForStore("full")
		if free := r.Stats().DiskFree; free > 1<<20 {
			t.Errorf("%d bytes are free", free)
		}
		for i, m := range []*packet.Publish{
			message("a", "no", 1, 3), message("a", "no", 2, 4),
			pub(packet.Message{Topic: "a", Payload: []byte("no"), QoS: 1, Retain: true}, 5),
			message("a", "no", 2, 4), // refused, so the identifier is free
		} {
			p.send(m)
			if a := expect[*packet.Ack](p); a.Code != packet.QuotaExceeded || a.ID != m.ID {
				t.Errorf("%d: got %v, want QuotaExceeded for identifier %d", i, a, m.ID)
			}
		}
		for q := range packet.QoS(2) {
			old := r.connectOld("old")
			old.publishRaw(message("a", "no", q+1, 1), packet.PublishOpts{})
			old.closed()
		}
		p.publishAcked(message("nobody", "x", 1, 6))
		p.publishAcked(pub(packet.Message{Topic: "state", Payload: []byte("on"), QoS: 2, Retain: true}, 7))
		p.send(pub(packet.Message{Topic: "r", Payload: []byte("zero"), Retain: true}, 0), message("a", "zero", 0, 0))
		for range 2 {
			if m := expect[*packet.Publish](live); string(m.Payload()) != "zero" {
				t.Errorf("got %v, want the payload 'zero'", m)
			}
		}
		s, _ := r.connect(durable("s"))
		if got := s.payloads(r); !slices.Equal(got, []string{"one", "two"}) {
			t.Errorf("delivered %q, want one and two", got)
		}
		n, _ := r.connect(durable("new"))
		n.subscribe("a", 1)
		n.subscribe("$SYS/broker/store/state", 0)
		for m := expect[*packet.Publish](n); string(m.Payload()) != "full"; m = expect[*packet.Publish](n) {
		}
		if m := r.store.RetainedMessage("r"); m == nil || string(m.Payload()) != "zero" {
			t.Errorf("retained is %v, want the message with QoS 0", m)
		}
		if d := r.Stats().Dropped; d["disk full"] != 0 || d["refused"] != 6 {
			t.Errorf("dropped %v, want 6 refused and none for a full disk", d)
		}
		fs.SetLimit(64 << 20)
		r.waitForStore("ok")
		for m := expect[*packet.Publish](n); string(m.Payload()) != "ok"; m = expect[*packet.Publish](n) {
		}
		n.leave(r)
		p.publishAcked(message("a", "three", 1, 7))
		p.publishAcked(message("a", "four", 2, 4))
		r.connectOld("old").publishAccepted(message("a", "five", 2, 1), packet.PublishOpts{})
		r.stop()
		r = start(t, Options{DataDir: "data", dataFS: fs, SysInterval: -1, IO: io})
		n, _ = r.connect(durable("new"))
		var got []string
		wait.Until(t, "three messages", func() bool { got = append(got, n.payloads(r)...); return len(got) >= 3 })
		slices.Sort(got) // messages with different QoS have no order
		if !slices.Equal(got, []string{"five", "four", "three"}) {
			t.Errorf("after a restart %q", got)
		}
	})
}

// TestDiskIsFullQoS0 checks that QoS 0 messages that would be queued are delivered directly.
func TestDiskIsFullQoS0(t *testing.T) {
	t.Parallel()
	r, fs := startSmallDisk(t, Options{Queue: QueueOptions{QoS0: true}})
	r.leaveSession("away", "a")
	s, _ := r.connect(durable("s"))
	s.subscribe("a", 2)
	fs.SetFree(1 << 20)
	r.waitForStore("full")
	p := r.client("p")
	p.send(message("a", "zero", 0, 0))
	if m := expect[*packet.Publish](s); string(m.Payload()) != "zero" {
		t.Errorf("got %v, want the payload 'zero'", m)
	}
	if n := r.Stats().Dropped["disk full"]; n != 1 {
		t.Errorf("got %d dropped, want 1", n)
	}
}

// TestDiskIsStuck lets a commit wait for space. Its publisher is told, and no QoS 2 message is lost or duplicated.
// [MQTT-4.3.3-9], [MQTT-4.3.3-10]
func TestDiskIsStuck(t *testing.T) {
	t.Parallel()
	for io, v := range map[string]packet.Version{"reactor": packet.V311, "goroutine": packet.V5} {
		t.Run(fmt.Sprint(v), func(t *testing.T) { stuck(t, io, v) })
	}
}

func stuck(t *testing.T, io string, v packet.Version) {
	r, fs := startSmallDisk(t, Options{IO: io})
	r.leaveSession("s", "a")
	join := func(id string) *peer {
		p, _ := r.connect(packet.Connect{Version: v, ClientID: id, SessionExpiry: 100})
		return p
	}
	one := join("one")
	two := join("two")
	sub := join("sub")
	fs.FailAfter(1)
	two.publishRaw(message("a", "stuck", 2, 1), packet.PublishOpts{})
	wait.Until(t, "the disk is full", func() bool { return r.Stats().Store == "full" })
	one.publishRaw(message("a", "no", 1, 1), packet.PublishOpts{}) // immediately
	sub.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "b"}}})
	a := expect[*packet.Suback](sub)
	late := r.dial(v)
	late.send(&packet.Connect{Version: v, ClientID: "late", SessionExpiry: 100})
	k := expect[*packet.Connack](late)
	if v == packet.V5 {
		if x := expect[*packet.Ack](one); x.Code != packet.QuotaExceeded {
			t.Errorf("got %v, want QuotaExceeded", x)
		}
		if x := expect[*packet.Disconnect](two); x.Code != packet.QuotaExceeded {
			t.Errorf("got %v, want QuotaExceeded", x)
		}
		if a.Codes[0] != packet.QuotaExceeded || k.Code != packet.QuotaExceeded {
			t.Errorf("SUBACK %v, CONNACK %v", a, k)
		}
	} else {
		one.closed()
		if a.Codes[0] != 0x80 || k.Code != packet.ServerUnavailable {
			t.Errorf("SUBACK %v, CONNACK %v", a, k)
		}
	}
	two.closed()
	fs.FailAfter(0)
	r.waitForStore("ok")
	two = join("two")
	two.publishAccepted(message("a", "stuck", 2, 1), packet.PublishOpts{Dup: true}) // it was stored after all
	two.publishAccepted(message("a", "new", 2, 1), packet.PublishOpts{})            // a new message
	join("one").publishAccepted(message("a", "yes", 1, 1), packet.PublishOpts{})
	s, _ := r.connect(durable("s"))
	got := s.payloads(r)
	slices.Sort(got) // messages with different QoS have no order
	if !slices.Equal(got, []string{"new", "stuck", "yes"}) {
		t.Errorf("delivered %q, want new, stuck and yes", got)
	}
}

// TestDiskIsStuckQoS1 checks that a QoS 1 message that waits for space is refused after a while, and that its publisher
// can continue.
func TestDiskIsStuckQoS1(t *testing.T) {
	t.Parallel()
	r, fs := startSmallDisk(t, Options{})
	r.leaveSession("s", "a")
	p := r.client("p")
	old := r.connectOld("old")
	fs.FailAfter(1)
	p.send(message("a", "x", 1, 1))
	old.publishRaw(message("a", "y", 1, 1), packet.PublishOpts{})
	p.send(message("a", "z", 1, 2)) // refused immediately, after the other one
	for id := range uint16(2) {
		if a := expect[*packet.Ack](p); a.Code != packet.QuotaExceeded || a.ID != id+1 {
			t.Errorf("got %v, want QuotaExceeded for identifier %d", a, id+1)
		}
	}
	old.closed()
	p.quiet()
	fs.FailAfter(0)
	r.waitForStore("ok")
	p.publishAcked(message("a", "last", 1, 1))
	s, _ := r.connect(durable("s"))
	if got := s.payloads(r); got[len(got)-1] != "last" {
		t.Errorf("delivered %q, want the payload last at the end", got)
	}
}
