package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestQuotaSlows checks that a client over its quota is slowed down without losing messages, and that others are not
// affected.
func TestQuotaSlows(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, Quotas: []Quota{{Client: Rates{MessagesIn: 20}}}})
		sub := r.client("sub")
		sub.subscribe("a", 1)
		fast := r.client("fast")
		calm := r.client("calm")
		begin := time.Now()
		const n = 45
		for i := range n {
			fast.send(message("a", "fast", 1, uint16(i+1)))
		}
		calm.send(message("a", "calm", 1, 1))
		expect[*packet.Ack](calm)
		for range n {
			expect[*packet.Ack](fast)
		}
		if d := time.Since(begin); d < time.Second { // 20 immediately, and 25 more at 20 per second
			t.Errorf("%d messages in %v", n, d)
		}
		if s := r.Stats(); s.Slowed == 0 || len(s.Dropped) != 0 {
			t.Errorf("slowed %d times, dropped %v", s.Slowed, s.Dropped)
		}
		if log := r.logs.String(); strings.Count(log, "over its quota") != 1 ||
			!strings.Contains(log, "client=fast") || !strings.Contains(log, "quota=client_messages_in") {
			t.Errorf("want one line that the client fast is over client_messages_in, got the log:\n%s", log)
		}
	})
}

// TestQuotaRefuses checks that messages over the quota get a reason code, and that later ones are accepted again.
func TestQuotaRefuses(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Quotas: []Quota{{Client: Rates{MessagesIn: 1}, Over: RefuseMessages}}})
	r.client("sub").subscribe("a", 2)
	p := r.client("p")
	codes := map[packet.Reason]int{}
	for i := range 6 {
		p.send(message("a", "", packet.QoS(1+i%2), uint16(i+1)))
		codes[expect[*packet.Ack](p).Code]++
	}
	if codes[packet.QuotaExceeded] < 3 || codes[packet.Success] < 2 {
		t.Errorf("got %v, want at least 3 QuotaExceeded and 2 Success", codes)
	}
	p.send(message("a", "", 0, 0))
	p.quiet()
	if n := r.Stats().Dropped[DropQuota.String()]; n != uint64(codes[packet.QuotaExceeded])+1 {
		t.Errorf("got %d dropped, %v, want one drop more than QuotaExceeded codes", n, codes)
	}
	if !strings.Contains(r.logs.String(), "quota=client_messages_in") {
		t.Errorf("the quota is not named: %s", r.logs)
	}
}

// TestQuotaDisconnects checks that a client is told why it is disconnected.
func TestQuotaDisconnects(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Quotas: []Quota{{Client: Rates{BytesIn: 100}, Over: Disconnect}}})
	p := r.client("p")
	p.send(message("a", strings.Repeat("x", 1000), 0, 0), message("a", "", 0, 0))
	if d := expect[*packet.Disconnect](p); d.Code != packet.MessageRateTooHigh {
		t.Errorf("got %v, want MessageRateTooHigh", d.Code)
	}
	if s := r.Stats(); s.OverQuota != 1 || s.PublishIn != 1 {
		t.Errorf("%d disconnected, %d messages", s.OverQuota, s.PublishIn)
	}
}

// TestQuotaDisconnectsEverybody checks that for every version, even if other packets between two messages would give
// the client time to recover.
func TestQuotaDisconnectsEverybody(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Quotas: []Quota{{Client: Rates{MessagesIn: 1}, Over: Disconnect}}})
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		p, _ := r.connect(packet.Connect{Version: v, ClientID: "p", CleanStart: true})
		for i := range uint16(3) {
			p.send(message("a", "", 2, i+1), &packet.Ack{Kind: packet.PUBREL, ID: i + 1})
		}
		for {
			x, err := p.read()
			if _, bye := x.(*packet.Disconnect); bye || err == errClosed {
				break
			}
			if a, ok := x.(*packet.Ack); err != nil || !ok || a.ID > 2 {
				t.Fatalf("%v: got %v, %v", v, x, err)
			}
		}
	}
	if s := r.Stats(); s.OverQuota != 2 {
		t.Errorf("got %d disconnected, want 2", s.OverQuota)
	}
}

// TestQuotaDelaysDeliveries checks that QoS 1 messages over a subscriber's quota are delayed.
func TestQuotaDelaysDeliveries(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1, Quotas: []Quota{{Users: []string{"slow"}, User: Rates{MessagesOut: 10}}}})
		slow, _ := r.connect(packet.Connect{ClientID: "slow", CleanStart: true, Username: "slow", HasUsername: true})
		slow.subscribe("q1", 1)
		slow.subscribe("q0", 0)
		other := r.client("other")
		other.subscribe("q0", 0)
		p := r.client("p")
		begin := time.Now()
		const n = 25
		for i := range n {
			p.send(message("q1", "", 1, uint16(i+1)))
			expect[*packet.Ack](p)
		}
		for range n {
			p.send(message("q0", "", 0, 0))
		}
		for range n {
			expect[*packet.Publish](other)
		}
		for got := 0; got < n; {
			if m := expect[*packet.Publish](slow); m.QoS() == 1 {
				got++
				slow.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
			}
		}
		if d := time.Since(begin); d < time.Second { // 10 immediately, and 15 more at 10 per second
			t.Errorf("%d messages in %v", n, d)
		}
		if r.Stats().Dropped[DropQuota.String()] == 0 {
			t.Error("no QoS 0 message was dropped")
		}
	})
}

// TestQuotaOfUsers checks that all connections of a user share a quota, that other users have their own, and that new
// quotas apply to connected clients.
func TestQuotaOfUsers(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	connect := func(id, user string) *peer {
		p, _ := r.connect(packet.Connect{ClientID: id, CleanStart: true, Username: user, HasUsername: true})
		return p
	}
	a := connect("a", "one")
	b := connect("b", "one")
	c := connect("c", "two")
	if _, _, err := r.Reload(Options{SysInterval: -1, Quotas: []Quota{{User: Rates{BytesIn: 1000}, Over: Disconnect}}}); err != nil {
		t.Fatal(err)
	}
	a.send(message("x", strings.Repeat("x", 100_000), 0, 0))
	a.quiet()
	b.send(message("x", "", 0, 0))
	if d := expect[*packet.Disconnect](b); d.Code != packet.MessageRateTooHigh {
		t.Errorf("got %v, want MessageRateTooHigh", d.Code)
	}
	c.send(message("x", "", 1, 1))
	expect[*packet.Ack](c)
}

// TestMaxWillSize checks the limit for wills.
func TestMaxWillSize(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxWillSize: 10})
	for n, want := range map[int]packet.Reason{10: packet.Success, 11: packet.PacketTooLarge} {
		p := r.dial(packet.V5)
		p.send(&packet.Connect{Version: packet.V5, ClientID: "c", CleanStart: true,
			Will: &packet.Will{Message: packet.Message{Topic: "w", Payload: make([]byte, n)}}})
		if a := expect[*packet.Connack](p); a.Code != want {
			t.Errorf("%d bytes: %v, want %v", n, a.Code, want)
		}
	}
}
