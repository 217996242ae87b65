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
				r.play(170*time.Second, 2, 1)
				if got := x.stalls(); len(got) > 0 {
					t.Fatalf("got %+v before three minutes have passed", got)
				}
				r.play(90*time.Second, 2, 1)
				got := x.stalls()
				if len(got) != 1 {
					t.Fatalf("got %+v, want one finding", got)
				}
				f := got[0]
				hasBacklog := f.Waiting > 100 && f.WaitingFor > time.Minute && f.WaitingFor < 3*time.Minute
				namesSetting := strings.Contains(f.Words().Usually, "limits.default_inflight allows 5 ")
				if f.Title(1) != "is falling behind" || f.Count > 5 || !hasBacklog || !namesSetting {
					t.Errorf("got %+v with the title %q, want the backlog and the setting", f, f.Title(1))
				}
				r.play(65*time.Second, 1, 3)
				r.play(60*time.Second, 1, 2)
				if got := x.stalls(); len(got) > 0 {
					t.Errorf("got %+v while it is catching up", got)
				}
			})
		})
	}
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

func TestAPauseLiftsTheDefaultWindow(t *testing.T) {
	for pause, want := range map[time.Duration]int{1900 * time.Millisecond: 3, 2100 * time.Millisecond: 9} {
		t.Run(pause.String(), func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.o.DefaultInflight = 3
				x.o.MaxInflight = 9
				x.start()
				p := x.reader("telegraf", "jobs", 3600)
				x.burst("jobs", 0, 30)
				var batch []uint16
				for range 3 {
					batch = append(batch, expect[*packet.Publish](p).ID)
				}
				time.Sleep(pause)
				for _, id := range batch {
					p.send(&packet.Ack{Kind: packet.PUBACK, ID: id})
				}
				for range want {
					expect[*packet.Publish](p)
				}
				p.quiet()
			})
		})
	}
}

func TestSteadyPubrecsAreNoPause(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 3
		x.start()
		p := x.reader("slow", "", 0)
		p.subscribe("jobs", 2)
		for range 10 {
			if err := x.nodes[0].Publish(t.Context(), Message{Topic: "jobs", QoS: 2}); err != nil {
				t.Fatal(err)
			}
		}
		var ids []uint16
		for range 3 {
			ids = append(ids, expect[*packet.Publish](p).ID)
		}
		for _, id := range ids {
			time.Sleep(time.Second)
			p.send(&packet.Ack{Kind: packet.PUBREC, ID: id})
			expect[*packet.Ack](p)
		}
		p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: ids[0]})
		expect[*packet.Publish](p)
		p.quiet()
	})
}
