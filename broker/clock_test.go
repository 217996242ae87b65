package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// machine is a machine whose clock can be set.
type machine struct{ set atomic.Int64 }

func (m *machine) wall() time.Time { return time.Now().Round(0).Add(time.Duration(m.set.Load())) }

// jump sets the clock, and makes the broker check it.
func (m *machine) jump(r *running, by time.Duration) {
	m.set.Add(int64(by))
	r.checkClock()
}

// due returns the client whose session is due now, or "".
func (r *running) due() string {
	r.scanDeadlines()
	if s, _ := r.expirer.next(r.now()); s != nil {
		return s.ClientID()
	}
	return ""
}

// TestClockIsSet sets the clock during every kind of wait.
func TestClockIsSet(t *testing.T) {
	t.Parallel()
	for name, by := range map[string]time.Duration{"ahead": 48 * time.Hour, "back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			m := new(machine)
			r := start(t, Options{
				SysInterval: -1, wallClock: m.wall, DataDir: "data", dataFS: vfs.NewMem(), MaxReconnects: 5,
				Quotas: []Quota{{Client: Rates{MessagesIn: 1000}}},
			})
			p, _ := r.connect(packet.Connect{ClientID: "lamp", SessionExpiry: 3600, KeepAlive: 30,
				Will: &packet.Will{Message: packet.Message{Topic: "will", Payload: []byte("off")}, Delay: 600}})
			p.subscribe("#", 1)
			p.c.Close()
			wait.Until(t, "the client is away", func() bool { return r.registry.connected("lamp") == nil })
			other, _ := r.connect(packet.Connect{ClientID: "other", KeepAlive: 30})
			m1 := packet.Message{Topic: "a", Retain: true, HasExpiry: true, Expiry: 60}
			if code := other.publish(m1); code != packet.Success {
				t.Fatalf("got %v, want Success", code)
			}

			m.jump(r, by)
			if id := r.due(); id != "" {
				t.Errorf("after the jump the session of %q is due", id)
			}
			other.send(&packet.Pingreq{}) // the keep alive and the quota
			expect[*packet.Pingresp](other)
			if code := other.publish(packet.Message{Topic: "b"}); code != packet.Success {
				t.Errorf("a message after the jump: %v", code)
			}
			for range 3 { // the limit of reconnects
				r.client("again").c.Close()
			}
			if i, _ := r.Session("other"); m.wall().Sub(i.Since).Abs() > time.Minute {
				t.Errorf("the wall clock shows %v, and a client of now is shown as there since %v", m.wall(), i.Since)
			}
			if n := strings.Count(r.logs.String(), "the system clock was set"); n != 1 {
				t.Errorf("%d log lines tell of the jump", n)
			}

			p, a := r.connect(packet.Connect{ClientID: "lamp", SessionExpiry: 3600})
			if !a.SessionPresent {
				t.Fatal("the session is gone")
			}
			for range 2 {
				x := expect[*packet.Publish](p)
				p.send(&packet.Ack{Kind: packet.PUBACK, ID: x.ID})
				if left, has := x.Expiry(); string(x.Topic()) == "a" && (!has || left < 30) {
					t.Errorf("%d of 60 seconds are left of the message", left)
				}
			}
		})
	}
}

// TestRestartAfterAJump checks that stored times also count elapsed time only.
func TestRestartAfterAJump(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	m := new(machine)
	o := Options{SysInterval: -1, wallClock: m.wall, DataDir: "data", dataFS: fs}
	r := start(t, o)
	r.leaveSession("lamp", "#")
	for i, by := range []time.Duration{1000 * time.Hour, -3000 * time.Hour, 1500 * time.Hour} {
		if i%2 == 0 {
			m.jump(r, by)
		} else {
			m.set.Add(int64(by)) // while the broker is not running
		}
		before := r.now()
		r.stop()
		r = start(t, o)
		if got := time.Duration(r.now() - before); got < 0 || got > time.Minute {
			t.Errorf("jump %d: %v have passed over a restart", i, got)
		}
		if _, ok := r.Session("lamp"); !ok {
			t.Fatalf("jump %d: the session is gone", i)
		}
	}
}

// validUntil is an Authenticator whose credentials expire at this time.
type validUntil time.Time

func (v validUntil) Auth(_ *AuthRequest, done func(AuthAnswer)) {
	done(AuthAnswer{Expires: time.Time(v)})
}

// TestCredentialsEndByTheWallClock checks that credentials expire at a time of the wall clock, as tokens do.
func TestCredentialsEndByTheWallClock(t *testing.T) {
	t.Parallel()
	m := new(machine)
	ends := time.Now().Add(time.Hour)
	r := start(t, Options{SysInterval: -1, wallClock: m.wall, Authenticator: validUntil(ends)})
	p := r.client("x")
	m.jump(r, -time.Hour)
	p.send(&packet.Pingreq{})
	expect[*packet.Pingresp](p)
	m.jump(r, 3*time.Hour)
	if d := expect[*packet.Disconnect](p); d.Code != packet.MaximumConnectTime {
		t.Errorf("got %v, want MaximumConnectTime", d.Code)
	}
}
