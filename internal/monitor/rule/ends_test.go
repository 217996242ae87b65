package rule

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/packet"
)

// reasonsOf returns the devices and reasons of the ends that the next result has.
func reasonsOf(p *Rule) string {
	var all []string
	for _, m := range p.Ended() {
		all = append(all, m.Device+": "+string(m.Reason))
	}
	return fmt.Sprint(all)
}

func TestARuleStatesEachEnd(t *testing.T) {
	warm := probe.Check{Subscribe: "c/+", Field: []string{"t"}, Above: new(-15.0)}
	changed := func(change func(*probe.Check)) func(*ruleBench) {
		return func(b *ruleBench) {
			c := warm
			change(&c)
			b.load(c)
		}
	}
	for want, act := range map[probe.Reason]func(*ruleBench){
		probe.Recovered:      func(b *ruleBench) { b.play(warm, "c/f {\"t\":-20}\n2m") },
		probe.WithinNewLimit: changed(func(c *probe.Check) { c.Above = new(0.0) }),
		probe.NotSelected:    changed(func(c *probe.Check) { c.Subscribe = "d/+" }),
		probe.DeviceRemoved:  func(b *ruleBench) { b.RemoveDevice(track.Removal{Topics: map[string]bool{"c/f": true}}) },
		probe.Forgotten:      func(b *ruleBench) { b.play(warm, "forget f") },
		probe.TopicCleared:   func(b *ruleBench) { b.play(warm, "c/f") },
	} {
		b := newRuleBench(t, warm)
		b.play(warm, "c/f {\"t\":-4}\n= f: t is -4, above -15")
		act(b)
		b.check()
		b.load(warm) // a restart must not lose the end
		if got := reasonsOf(b.Rule); got != "[f: "+string(want)+"]" {
			t.Errorf("got the ends %s, want one for the reason %q", got, want)
		}
	}
}

func TestLookingForAnotherValueIsNoRecovery(t *testing.T) {
	leak := probe.Check{Subscribe: "z/+", Field: []string{"water_leak"}, Is: "true"}
	b := newRuleBench(t, leak)
	b.play(leak, "z/cellar {\"water_leak\":true}\n= cellar: water_leak is true")
	leak.Is = "false"
	b.load(leak)
	if got, want := reasonsOf(b.Rule), "[cellar: not selected]"; got != want {
		t.Errorf("got the ends %s, want %s", got, want)
	}
}

func TestEndsRepeatUntilTheyAreAcknowledged(t *testing.T) {
	const devices = 300
	b := newRuleBench(t, probe.Check{Subscribe: "z/+", Is: "on"})
	run := func(payload string) *probe.Result {
		for i := range devices {
			b.hear(packet.Message{Topic: fmt.Sprint("z/room-", i), Payload: []byte(payload)})
		}
		b.now = b.now.Add(time.Hour)
		r := b.start()
		if err := r.checkValues(b.now); err != nil {
			t.Fatal(err)
		}
		return r.result
	}
	run("on")
	run("off") // by hand
	r := run("off")
	b.Acknowledge(r)
	if later := run("off"); len(r.Ended) != devices || len(later.Ended) != 0 {
		t.Errorf("got %d ends, and then %d; want %d and none", len(r.Ended), len(later.Ended), devices)
	}
}
