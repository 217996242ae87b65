package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/packet"
)

// steadyReader is a subscriber that acknowledges one message at a time.
type steadyReader struct {
	*peer
	x *site
}

// play publishes some messages and acknowledges some, in each of the steps of 1.5 s that fit into the period.
func (r steadyReader) play(period time.Duration, published, acknowledged int) {
	const step = 1500 * time.Millisecond
	for range period / step {
		time.Sleep(step)
		if published > 0 {
			r.x.burst("jobs", 0, published)
		}
		for range acknowledged {
			r.send(&packet.Ack{Kind: packet.PUBACK, ID: expect[*packet.Publish](r.peer).ID})
		}
	}
}

func (x *site) stalls() (all []judge.Finding) {
	for _, r := range x.nodes {
		all = append(all, r.stallNotes()...)
	}
	return all
}

func TestSubscriberThatFallsBehindIsReported(t *testing.T) {
	for name, expiry := range map[string]uint32{"clean": 0, "persistent": 3600} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.o.DefaultInflight = 5
				x.start()
				r := steadyReader{x.reader("backend", "jobs", expiry), x}
				r.play(20*time.Second, 2, 1)
				if got := x.stalls(); len(got) > 0 {
					t.Fatalf("got %+v after 20 seconds", got)
				}
				r.play(30*time.Second, 2, 1)
				got := x.stalls()
				if len(got) != 1 {
					t.Fatalf("got %+v, want one finding", got)
				}
				f := got[0]
				hasBacklog := f.Waiting > 20 && f.WaitingFor > 10*time.Second && f.WaitingFor < 30*time.Second
				namesSetting := strings.Contains(f.Words().Usually, "limits.default_inflight allows 5 ")
				if f.Title(1) != "is falling behind" || f.Count > 5 || !hasBacklog || !namesSetting {
					t.Errorf("got %+v with the title %q, want the backlog and the setting", f, f.Title(1))
				}
				r.play(22*time.Second, 1, 2)
				if got := x.stalls(); len(got) > 0 {
					t.Errorf("got %+v while it is catching up", got)
				}
			})
		})
	}
}

func TestFallingBehindNamesWhatLimitsTheWindow(t *testing.T) {
	for want, c := range map[string]struct {
		o          func(*Options)
		receiveMax uint16
	}{
		"check the client's handler":             {func(*Options) {}, 0},
		"the client's Receive Maximum allows 3 ": {func(*Options) {}, 3},
		"max_inflight allows 4 ":                 {func(o *Options) { o.MaxInflight = 4 }, 10},
		"limits.default_inflight allows 5 ":      {func(o *Options) { o.DefaultInflight = 5 }, 0},
	} {
		eachSite(t, []int{0}, func(t *testing.T, x *site) {
			c.o(&x.o)
			x.start()
			p := x.connect(0, packet.Connect{ClientID: "backend", CleanStart: true, ReceiveMax: c.receiveMax})
			p.subscribe("jobs", 1)
			steadyReader{p, x}.play(time.Minute, 20, 1)
			if got := x.stalls(); len(got) != 1 || !strings.Contains(got[0].Words().Usually, want) {
				t.Errorf("got %+v, want the cause %q", got, want)
			}
		})
	}
}

// Paho for Python answers a PUBLISH with QoS 2 at once, and runs its handler before it sends the PUBCOMP.
func TestSubscriberThatOwesPubcompsIsReported(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 5
		x.start()
		p := x.reader("backend", "", 3600)
		p.subscribe("jobs", 2)
		publish := func(n int) {
			for range n {
				if err := x.nodes[0].Publish(t.Context(), Message{Topic: "jobs", QoS: 2}); err != nil {
					t.Fatal(err)
				}
			}
		}
		var released []uint16
		receive := func(n int) {
			for _, id := range p.receiveIDs(n) {
				p.send(&packet.Ack{Kind: packet.PUBREC, ID: id})
				released = append(released, expect[*packet.Ack](p).ID)
			}
		}
		publish(5)
		receive(5)
		for i := range 40 {
			publish(2)
			time.Sleep(7 * time.Second)
			p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: released[i]})
			receive(1)
		}
		if got := x.stalls(); len(got) != 1 || !got[0].FallsBehind() || got[0].WaitingFor < time.Minute {
			t.Errorf("got %+v, want a subscriber that is minutes behind", got)
		}
	})
}

func TestSubscriberThatWorksThroughABurstIsNotReported(t *testing.T) {
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 5
		x.start()
		r := steadyReader{x.reader("backend", "jobs", 3600), x}
		x.burst("jobs", 0, 400)
		for range 14 {
			r.play(30*time.Second, 0, 1)
			if got := x.stalls(); len(got) > 0 {
				t.Fatalf("got %+v, want no finding", got)
			}
		}
	})
}

func TestSubscriberThatWaitsForItsQuotaIsNotReported(t *testing.T) {
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 5
		x.o.Quotas = []Quota{{Client: Rates{MessagesOut: 1}}}
		x.start()
		r := steadyReader{x.reader("backend", "jobs", 3600), x}
		for range 10 {
			x.burst("jobs", 0, 100)
			for range 30 {
				r.send(&packet.Ack{Kind: packet.PUBACK, ID: expect[*packet.Publish](r.peer).ID})
			}
			if got := x.stalls(); len(got) > 0 {
				t.Fatalf("got %+v, want no finding", got)
			}
		}
	})
}

// A gateway that polls its devices publishes their values together, so the oldest message ages in steps.
func TestSubscriberBehindAPollingGatewayIsReported(t *testing.T) {
	eachSite(t, []int{0, 1}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 5
		x.start()
		r := steadyReader{x.reader("backend", "jobs", 3600), x}
		for minute := range 12 {
			x.burst("jobs", 0, 80)
			r.play(time.Minute, 0, 1)
			got := x.stalls()
			if minute >= 8 && (len(got) != 1 || !got[0].FallsBehind()) {
				t.Fatalf("minute %d: got %+v, want a subscriber that is falling behind", minute, got)
			}
		}
	})
}
