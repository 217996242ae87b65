package probe

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// reasonsOf returns the devices and reasons of the ends that the next result has.
func reasonsOf(p *Probe) string {
	var all []string
	for _, m := range p.listener.table.ended {
		all = append(all, m.Device+": "+string(m.Reason))
	}
	return fmt.Sprint(all)
}

func TestARuleStatesEachEnd(t *testing.T) {
	warm := Check{Subscribe: "c/+", Field: []string{"t"}, Above: new(-15.0)}
	changed := func(change func(*Check)) func(*ruleBench) {
		return func(b *ruleBench) {
			c := warm
			change(&c)
			b.load(c)
		}
	}
	for want, act := range map[Reason]func(*ruleBench){
		Recovered:      func(b *ruleBench) { b.play(warm, "c/f {\"t\":-20}\n2m") },
		WithinNewLimit: changed(func(c *Check) { c.Above = new(0.0) }),
		NotSelected:    changed(func(c *Check) { c.Subscribe = "d/+" }),
		DeviceRemoved:  func(b *ruleBench) { b.RemoveDevice(Removal{Topics: map[string]bool{"c/f": true}}) },
		Forgotten:      func(b *ruleBench) { b.play(warm, "forget f") },
		TopicCleared:   func(b *ruleBench) { b.play(warm, "c/f") },
	} {
		b := newRuleBench(t, warm)
		b.play(warm, "c/f {\"t\":-4}\n= f: t is -4, above -15")
		act(b)
		b.check()
		b.load(warm) // a restart must not lose the end
		if got := reasonsOf(b.Probe); got != "[f: "+string(want)+"]" {
			t.Errorf("got the ends %s, want one for the reason %q", got, want)
		}
	}
}

func TestLookingForAnotherValueIsNoRecovery(t *testing.T) {
	leak := Check{Subscribe: "z/+", Field: []string{"water_leak"}, Is: "true"}
	b := newRuleBench(t, leak)
	b.play(leak, "z/cellar {\"water_leak\":true}\n= cellar: water_leak is true")
	leak.Is = "false"
	b.load(leak)
	if got, want := reasonsOf(b.Probe), "[cellar: not selected]"; got != want {
		t.Errorf("got the ends %s, want %s", got, want)
	}
}

func TestASilenceProbeStatesEachEnd(t *testing.T) {
	start := time.Now()
	for want, act := range map[Reason]func(*Probe){
		Recovered:      func(p *Probe) { p.listener.table.noteMessage("f", start.Add(time.Hour), false) },
		WithinNewLimit: func(p *Probe) { p.Silent = 2 * time.Hour },
		NotSelected:    func(p *Probe) { p.listener.table.begin(start, "d/+", nil) },
		DeviceRemoved:  func(p *Probe) { p.RemoveDevice(Removal{Names: map[string]bool{"f": true}}) },
		Forgotten:      func(p *Probe) { p.ForgetAfter = 2 * time.Minute },
	} {
		c := Check{Kind: "silence", Target: "mqtt://localhost", Subscribe: "c/+", Silent: time.Minute}
		p, err := Compile(c, Options{})
		if err != nil {
			t.Fatal(err)
		}
		table := &p.listener.table
		table.begin(start, "c/+", nil)
		table.noteMessage("f", start, false)
		r := p.start(Occasion{})
		_ = r.checkSilence(table, start.Add(time.Hour)) // it fails, because f is silent
		if len(r.Result.SilentSince) != 1 || r.Result.SilentSince[0].UnixMilli() != start.UnixMilli() {
			t.Fatalf("the silence begins at %v, want the last message", r.Result.SilentSince)
		}
		act(p)
		_ = p.start(Occasion{}).checkSilence(table, start.Add(time.Hour))
		var file bytes.Buffer
		restarted, _ := Compile(c, Options{}) // it has compiled before
		if err := p.WriteDevices(&file); err != nil || restarted.ReadDevices(&file) != nil {
			t.Fatal("cannot store the devices:", err)
		}
		if got := reasonsOf(restarted); got != "[f: "+string(want)+"]" {
			t.Errorf("got the ends %s, want one for the reason %q", got, want)
		}
	}
}

func TestEndsRepeatUntilTheyAreAcknowledged(t *testing.T) {
	const devices = 300
	b := newRuleBench(t, Check{Subscribe: "z/+", Is: "on"})
	run := func(payload string) *Result {
		for i := range devices {
			b.hear(packet.Message{Topic: fmt.Sprint("z/room-", i), Payload: []byte(payload)})
		}
		b.now = b.now.Add(time.Hour)
		r := b.start(Occasion{})
		if err := r.checkValues(&b.listener.table, b.now); err != nil {
			t.Fatal(err)
		}
		return r.Result
	}
	run("on")
	run("off") // by hand
	r := run("off")
	b.Acknowledge(r)
	if later := run("off"); len(r.Ended) != devices || len(later.Ended) != 0 {
		t.Errorf("got %d ends, and then %d; want %d and none", len(r.Ended), len(later.Ended), devices)
	}
}
