package watch

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// TestRoll checks that a device that stops publishing becomes silent and, with forget_after, gone,
// and that its return is reported. A listed device is expected even if it was never seen.
func TestRoll(t *testing.T) {
	p := compile(t, probe.Check{
		Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute, Devices: []string{"boiler"},
		ForgetAfter: 10 * time.Minute,
	})
	begin := time.Now()
	p.Begin(begin, p.Subscribe, p.Devices)
	for _, s := range []struct {
		after   time.Duration
		speak   []string
		retain  string
		failure string
		message string
		devices int
	}{
		{0, []string{"heater"}, "lamp", "", "new: heater, lamp", 3},
		{50 * time.Second, []string{"heater"}, "", "", "", 3},
		{70 * time.Second, []string{"boiler"}, "lamp", "1 of 3 devices silent for more than 1m0s: lamp", "", 3},
		{
			2 * time.Minute, []string{"lamp"}, "", "1 of 3 devices silent for more than 1m0s: heater; heard again: lamp after 2m0s",
			"heard again: lamp after 2m0s", 3,
		},
		{3 * time.Minute, []string{"heater", "boiler"}, "", "", "heard again: heater after 2m10s", 3},
		{13 * time.Minute, []string{"heater"}, "", "1 of 2 devices silent for more than 1m0s: boiler", "gone: lamp", 2},
		{14 * time.Minute, []string{"heater", "boiler", "lamp"}, "", "", "new: lamp; heard again: boiler after 11m0s", 3},
	} {
		now := begin.Add(s.after)
		p.Lock()
		for _, d := range s.speak {
			p.noteMessage(d, now, false)
		}
		if s.retain != "" {
			p.noteMessage(s.retain, now, true)
		}
		p.Unlock()
		r := newResult()
		err := p.checkSilence(r, p.Subscribe, now)
		if got := r; (err == nil) != (s.failure == "") || (err != nil && err.Error() != s.failure) ||
			got.Message != s.message || int(r.Values["devices"]) != s.devices {
			t.Errorf("after %v: %v, %q, %d devices; want %q, %q, %d",
				s.after, err, got.Message, int(r.Values["devices"]), s.failure, s.message, s.devices)
		}
	}
}

// TestNoDevicePublishes checks that a filter that matches nothing is reported.
func TestNoDevicePublishes(t *testing.T) {
	p := compile(t, probe.Check{Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute})
	begin := time.Now()
	p.Begin(begin, p.Subscribe, nil)
	for after, want := range map[time.Duration]string{
		time.Minute: "", 61 * time.Second: "no message from any device under home/+/state for 1m0s",
	} {
		err := p.checkSilence(newResult(), p.Subscribe, begin.Add(after))
		if (err == nil) != (want == "") || (err != nil && err.Error() != want) {
			t.Errorf("after %v: %v, want %q", after, err, want)
		}
	}
}

// TestSilence checks that several runs share one connection. The run that finds it broken fails, and the next one
// reconnects.
func TestSilence(t *testing.T) {
	address := startBroker(t, broker.Options{})
	cut := make(chan struct{})
	line := faulty.Server(t, address, func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
		w.Cut = strings.Contains(string(b), "home/cut")
		if w.Cut {
			close(cut)
		}
		return [][]byte{b}
	})
	heater := startHeater(t, address)
	p := compile(t, probe.Check{Kind: "silence", Target: line, Subscribe: "home/#", Silent: 30 * time.Second})
	phases := func(r probe.Result) (all []probe.Phase) {
		for _, s := range r.Spans {
			all = append(all, s.Phase)
		}
		return all
	}
	say := func(topic string) {
		if _, err := heater.Publish(t.Context(), &client.Message{Topic: topic, Payload: []byte("on")}); err != nil {
			t.Fatal(err)
		}
	}
	r := p.probe.Run(t.Context(), probe.Occasion{})
	if r.Class != probe.OK || !slices.Contains(phases(r), probe.Subscribe) || r.Values["devices"] != 0 {
		t.Fatalf("got %+v, want a successful run that subscribes and finds no devices", r)
	}
	say("home/heater")
	for r.Values["devices"] == 0 && r.Class == probe.OK {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if r.Class != probe.OK || r.Message != "new: heater" || slices.Contains(phases(r), probe.Connect) {
		t.Errorf(`got %+v, want success with "new: heater" and no new connection`, r)
	}
	say("home/cut")
	<-cut
	for r.Class == probe.OK {
		r = p.probe.Run(t.Context(), probe.Occasion{})
	}
	if r.Class != probe.FailConnection || !strings.HasPrefix(r.Message, "since the last run: the server closed the connection") {
		t.Errorf("got %+v, want a failure because the server closed the connection since the last run", r)
	}
	if r = p.probe.Run(t.Context(), probe.Occasion{}); r.Class != probe.OK || !slices.Contains(phases(r), probe.Connect) {
		t.Errorf("got %+v, want a successful run that reconnects", r)
	}
}

// TestConcurrentFirstRuns lets two runs subscribe at the same time, as a run on request and a scheduled one can. Only
// one of them keeps its connection, so that Close returns.
func TestConcurrentFirstRuns(t *testing.T) {
	c := probe.Check{Kind: "silence", Target: startBroker(t, broker.Options{}), Subscribe: "home/#", Silent: time.Minute}
	var dialing, runs sync.WaitGroup
	dialing.Add(2)
	together := func(ctx context.Context, network, address string) (net.Conn, error) {
		dialing.Done()
		dialing.Wait()
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	p := compileWith(t, c, probe.Options{Net: &dial.Options{Dial: together}}, Options{})
	for range 2 {
		runs.Go(func() {
			if r := p.probe.Run(t.Context(), probe.Occasion{}); r.Class != probe.OK {
				t.Errorf("got %+v, want a successful run", r)
			}
		})
	}
	runs.Wait()
	p.Close()
}

func TestListenerIsNotLimitedByTheDefaultWindow(t *testing.T) {
	b, address := inprocess.Start(t, broker.Options{DefaultInflight: 1}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	p := compile(t, probe.Check{Kind: "silence", Target: address, ClientID: "watch", Subscribe: "home/#", Silent: time.Minute})
	if r := p.probe.Run(t.Context(), probe.Occasion{}); r.Class != probe.OK {
		t.Fatalf("got %+v, want a successful run", r)
	}
	limits := b.LimitsOf("watch")
	isDefault := func(l broker.LimitInfo) bool { return l.Name == "default_inflight" }
	if len(limits) == 0 || slices.ContainsFunc(limits, isDefault) {
		t.Errorf("got %v, want the limits of a connected client without default_inflight", limits)
	}
}

func TestASilenceProbeStatesEachEnd(t *testing.T) {
	start := time.Now()
	for want, act := range map[probe.Reason]func(*Watcher){
		probe.Recovered:      func(p *Watcher) { p.noteMessage("f", start.Add(time.Hour), false) },
		probe.WithinNewLimit: func(p *Watcher) { p.Silent = 2 * time.Hour },
		probe.NotSelected:    func(p *Watcher) { p.Begin(start, "d/+", nil) },
		probe.DeviceRemoved:  func(p *Watcher) { p.RemoveDevice(track.Removal{Names: map[string]bool{"f": true}}) },
		probe.Forgotten:      func(p *Watcher) { p.ForgetAfter = 2 * time.Minute },
	} {
		c := probe.Check{Kind: "silence", Target: "mqtt://localhost", Subscribe: "c/+", Silent: time.Minute}
		p := compile(t, c)
		p.Begin(start, "c/+", nil)
		p.noteMessage("f", start, false)
		r := newResult()
		_ = p.checkSilence(r, p.Subscribe, start.Add(time.Hour)) // it fails, because f is silent
		if len(r.SilentSince) != 1 || r.SilentSince[0].UnixMilli() != start.UnixMilli() {
			t.Fatalf("the silence begins at %v, want the last message", r.SilentSince)
		}
		act(p)
		_ = p.checkSilence(newResult(), p.Subscribe, start.Add(time.Hour))
		var file bytes.Buffer
		restarted := compile(t, c)
		if err := p.WriteDevices(&file); err != nil || restarted.ReadDevices(&file) != nil {
			t.Fatal("cannot store the devices:", err)
		}
		if got := restarted.Ended(); len(got) != 1 || got[0].Device != "f" || got[0].Reason != want {
			t.Errorf("got the ends %v, want one for the reason %q", got, want)
		}
	}
}
