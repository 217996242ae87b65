package broker

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestOnlyABatchAfterAPauseLiftsTheDefaultWindow(t *testing.T) {
	const (
		small = 3
		large = 9
	)
	for _, c := range []struct {
		name  string
		pause time.Duration // before the first acknowledgement
		gap   time.Duration // between the acknowledgements
		want  int
	}{
		{"batch after a short pause", 1900 * time.Millisecond, 0, small},
		{"batch after a pause", 2100 * time.Millisecond, 0, large},
		{"batch on a slow link", 2100 * time.Millisecond, 450 * time.Millisecond, large},
		{"one at a time after a pause", 2100 * time.Millisecond, 550 * time.Millisecond, small},
		{"a pause for each message", 2100 * time.Millisecond, 2100 * time.Millisecond, small},
	} {
		t.Run(c.name, func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.o.DefaultInflight = small
				x.o.MaxInflight = large
				x.start()
				p := x.reader("consumer", "jobs", 3600)
				x.burst("jobs", 0, 30)
				delay := c.pause
				for _, id := range p.receiveIDs(small) {
					time.Sleep(delay)
					p.send(&packet.Ack{Kind: packet.PUBACK, ID: id})
					delay = c.gap
				}
				p.receiveIDs(c.want)
				p.quiet()
			})
		})
	}
}

func TestABatchNeedNotEmptyTheDefaultWindow(t *testing.T) {
	for acknowledged, want := range map[int]int{14: 14, 15: 25} {
		eachSite(t, []int{0}, func(t *testing.T, x *site) {
			x.o.DefaultInflight = 20
			x.o.MaxInflight = 30
			x.start()
			p := x.reader("consumer", "jobs", 3600)
			x.burst("jobs", 0, 60)
			ids := p.receiveIDs(20)
			time.Sleep(3 * time.Second)
			for _, id := range ids[:acknowledged] {
				p.send(&packet.Ack{Kind: packet.PUBACK, ID: id})
			}
			p.receiveIDs(want)
			p.quiet()
		})
	}
}

func TestSteadyPubrecsAreNoPause(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		p, ids := fillWindowWithQoS2(t, x)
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

// Paho for Python runs its handler for each PUBREL, and then writes all PUBCOMPs together.
func TestABatchOfPubcompsKeepsTheDefaultWindow(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		p, ids := fillWindowWithQoS2(t, x)
		for _, id := range ids {
			p.send(&packet.Ack{Kind: packet.PUBREC, ID: id})
			expect[*packet.Ack](p)
		}
		time.Sleep(3 * time.Second)
		for _, id := range ids {
			p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: id})
		}
		p.receiveIDs(len(ids))
		p.quiet()
	})
}

// Paho for Python writes as many PUBACKs together as it has messages of its own in flight.
func TestABatchOfABusyPublisherKeepsTheDefaultWindow(t *testing.T) {
	for published, want := range map[int]int{7: 9, 8: 3, 300: 3} {
		eachSite(t, []int{0}, func(t *testing.T, x *site) {
			x.o.DefaultInflight = 3
			x.o.MaxInflight = 9
			x.start()
			p := x.reader("handler", "jobs", 3600)
			for range published {
				p.publish(packet.Message{Topic: "results"})
			}
			x.burst("jobs", 0, 30)
			ids := p.receiveIDs(3)
			time.Sleep(3 * time.Second)
			p.acknowledgeIDs(ids)
			p.receiveIDs(want)
			p.quiet()
		})
	}
}

func TestWindowGrowsWithTheRoundTrip(t *testing.T) {
	for name, expiry := range map[string]uint32{"clean": 0, "persistent": 3600} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.o.MaxInflight = 100
				x.start()
				p := x.reader("backend", "jobs", expiry)
				x.burst("jobs", 0, 360)
				for _, window := range []int{20, 20, 40, 80, 100, 100} {
					p.roundTrip(window)
				}

				x.burst("jobs", 0, 100)
				p.roundTrip(100)

				time.Sleep(time.Minute) // the next burst may be slower
				x.burst("jobs", 0, 100)
				p.roundTrip(20)
			})
		})
	}
}

// A handler may slow down at any time, and its PINGRESP then waits behind the whole window.
func TestACleanSessionKeepsASmallWindowUntilItsQueueIsHalfFull(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Queue.MaxMessages = 600
		x.start()
		p := x.connect(1, packet.Connect{ClientID: "importer", CleanStart: true, KeepAlive: 60})
		p.subscribe("jobs", 1)
		x.burst("jobs", 0, 280)
		for range 5 {
			p.roundTrip(20)
		}
		x.burst("jobs", 0, 300)
		for _, window := range []int{20, 40, 80} {
			p.roundTrip(window)
		}
	})
}

func TestACleanSessionGrowsItsWindowForAStream(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(1, packet.Connect{ClientID: "backend", CleanStart: true, KeepAlive: 60})
		p.subscribe("jobs", 1)
		for _, window := range []int{20, 20, 20, 40, 80} {
			x.burst("jobs", 0, 50)
			ids := p.receiveIDs(window)
			p.quiet()
			time.Sleep(time.Second)
			p.acknowledgeIDs(ids)
		}
	})
}

func TestACleanSessionGrowsItsWindowBeforeMessagesExpire(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(1, packet.Connect{ClientID: "backend", CleanStart: true, KeepAlive: 60})
		p.subscribe("jobs", 1)
		sender := x.connect(0, packet.Connect{ClientID: "sender", CleanStart: true})
		job, err := packet.NewPublish(&packet.Message{Topic: "jobs", QoS: 1, Expiry: 6, HasExpiry: true}, 0)
		if err != nil {
			t.Fatal(err)
		}
		const jobs = 600
		for id := range uint16(jobs) {
			sender.raw(packet.AppendPublish(nil, job, packet.V5, packet.PublishOpts{QoS: 1, ID: id + 1, Expiry: 6}))
			expect[*packet.Ack](sender)
		}
		for range 3 {
			ids := p.receiveIDs(20)
			time.Sleep(time.Second)
			p.acknowledgeIDs(ids)
		}
		for _, window := range []int{40, 80} {
			p.roundTrip(window)
		}
	})
}

func TestACleanSessionGrowsItsWindowOnlyIfItSkipsPings(t *testing.T) {
	for pings, want := range map[bool]int{true: 20, false: 40} {
		eachSite(t, []int{0}, func(t *testing.T, x *site) {
			x.start()
			p := x.connect(0, packet.Connect{ClientID: "backend", CleanStart: true, KeepAlive: 4})
			p.subscribe("jobs", 1)
			x.burst("jobs", 0, 1500)
			for range 7 { // a second longer than the broker waits for a silent client
				ids := p.receiveIDs(20)
				if pings {
					p.quiet() // it sends a PINGREQ
				}
				time.Sleep(time.Second)
				p.acknowledgeIDs(ids)
			}
			p.roundTrip(want)
		})
	}
}

func TestDefaultInflightFixesTheWindow(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		x.o.DefaultInflight = 20
		x.start()
		p := x.reader("backend", "jobs", 3600)
		x.burst("jobs", 0, 200)
		for range 5 {
			p.roundTrip(20)
		}
	})
}

func TestWindowOfABusyHandlerStaysSmall(t *testing.T) {
	eachSite(t, []int{0, 3}, func(t *testing.T, x *site) {
		x.start()
		p := x.reader("handler", "jobs", 0)
		x.burst("jobs", 0, 300)
		ids := p.receiveIDs(20)
		for i := range 200 {
			time.Sleep(10 * time.Millisecond)
			p.acknowledgeIDs(ids[i : i+1])
			ids = append(ids, p.receiveIDs(1)...)
		}
		p.quiet()
	})
}

// A client that handles all that it has read before it writes looks distant, until its silence gets too long.
func TestAPauseOfAGrownWindowIsNoBatch(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		x.start()
		p := x.reader("handler", "jobs", 0)
		x.burst("jobs", 0, 300)
		for _, window := range []int{20, 20, 40, 20} {
			ids := p.receiveIDs(window)
			p.quiet()
			time.Sleep(time.Duration(window) * 60 * time.Millisecond)
			p.acknowledgeIDs(ids)
		}
	})
}

// roundTrip expects exactly one window of messages, and acknowledges it 100 ms later.
func (p *peer) roundTrip(window int) {
	ids := p.receiveIDs(window)
	p.quiet()
	time.Sleep(100 * time.Millisecond)
	p.acknowledgeIDs(ids)
}

func (p *peer) acknowledgeIDs(ids []uint16) {
	for _, id := range ids {
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: id})
	}
}

// fillWindowWithQoS2 returns a subscriber with a full default window, and the packet identifiers in that window.
func fillWindowWithQoS2(t *testing.T, x *site) (*peer, []uint16) {
	x.o.DefaultInflight = 3
	x.start()
	p := x.reader("slow", "", 0)
	p.subscribe("jobs", 2)
	for range 10 {
		if err := x.nodes[0].Publish(t.Context(), Message{Topic: "jobs", QoS: 2}); err != nil {
			t.Fatal(err)
		}
	}
	return p, p.receiveIDs(3)
}

// receiveIDs receives n messages, and returns their packet identifiers.
func (p *peer) receiveIDs(n int) (ids []uint16) {
	for range n {
		ids = append(ids, expect[*packet.Publish](p).ID)
	}
	return ids
}
