package probe

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// TestRoll checks that a device that stops publishing becomes silent and, with forget_after, gone,
// and that its return is reported. A listed device is expected even if it was never seen.
func TestRoll(t *testing.T) {
	p := compile(t, Check{
		Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute, Devices: []string{"boiler"},
		ForgetAfter: 10 * time.Minute,
	})
	begin := time.Now()
	table := &p.listener.table
	table.begin(begin, p.Subscribe, p.Devices)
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
		table.mu.Lock()
		for _, d := range s.speak {
			table.noteMessage(d, now, false)
		}
		if s.retain != "" {
			table.noteMessage(s.retain, now, true)
		}
		table.mu.Unlock()
		r := p.start(Occasion{})
		err := r.checkSilence(table, now)
		if got := r.Result; (err == nil) != (s.failure == "") || (err != nil && err.Error() != s.failure) ||
			got.Message != s.message || r.facts.Devices != s.devices {
			t.Errorf("after %v: %v, %q, %d devices; want %q, %q, %d",
				s.after, err, got.Message, r.facts.Devices, s.failure, s.message, s.devices)
		}
	}
}

// TestNoDevicePublishes checks that a filter that matches nothing is reported.
func TestNoDevicePublishes(t *testing.T) {
	p := compile(t, Check{Kind: "silence", Target: "mqtt://localhost", Subscribe: "home/+/state", Silent: time.Minute})
	begin := time.Now()
	p.listener.table.begin(begin, p.Subscribe, nil)
	for after, want := range map[time.Duration]string{
		time.Minute: "", 61 * time.Second: "no message from any device under home/+/state for 1m0s",
	} {
		err := p.start(Occasion{}).checkSilence(&p.listener.table, begin.Add(after))
		if (err == nil) != (want == "") || (err != nil && err.Error() != want) {
			t.Errorf("after %v: %v, want %q", after, err, want)
		}
	}
}

func TestDeviceNames(t *testing.T) {
	for _, x := range [][3]string{
		{"home/+/state", "home/heater/state", "heater"}, {"home/#", "home/cellar/pump", "cellar/pump"}, {"+/+/state", "a/b/state", "a/b"},
		{"$share/g/home/+", "home/x", "x"}, {"#", "a/b", "a/b"}, {"home/#", "home", "home"},
		{"zigbee2mqtt/#/availability", "zigbee2mqtt/hall/lamp/availability", "hall/lamp"}, {"+/#/a/b", "x/y/a/b", "x/y"},
		{"zigbee2mqtt/bridge/state", "zigbee2mqtt/bridge/state", "zigbee2mqtt/bridge/state"},
	} {
		if got := deviceName(x[0], x[1]); got != x[2] {
			t.Errorf("%s of %s: got %q, want %q", x[1], x[0], got, x[2])
		} else if back := topicOf(x[0], got); x[1] != "home" && back != x[1] {
			t.Errorf("the topic of %s under %s is %q, want %q", got, x[0], back, x[1])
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
	p := compile(t, Check{Kind: "silence", Target: line, Subscribe: "home/#", Silent: 30 * time.Second})
	phases := func(r Result) (all []Phase) {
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
	r := p.Run(t.Context(), Occasion{})
	if r.Class != OK || !slices.Contains(phases(r), Subscribe) || r.Values["devices"] != 0 {
		t.Fatalf("got %+v, want a successful run that subscribes and finds no devices", r)
	}
	say("home/heater")
	for r.Values["devices"] == 0 && r.Class == OK {
		r = p.Run(t.Context(), Occasion{})
	}
	if r.Class != OK || r.Message != "new: heater" || slices.Contains(phases(r), Connect) {
		t.Errorf(`got %+v, want success with "new: heater" and no new connection`, r)
	}
	say("home/cut")
	<-cut
	for r.Class == OK {
		r = p.Run(t.Context(), Occasion{})
	}
	if r.Class != FailConnection || !strings.HasPrefix(r.Message, "since the last run: the server closed the connection") {
		t.Errorf("got %+v, want a failure because the server closed the connection since the last run", r)
	}
	if r = p.Run(t.Context(), Occasion{}); r.Class != OK || !slices.Contains(phases(r), Connect) {
		t.Errorf("got %+v, want a successful run that reconnects", r)
	}
}

// TestConcurrentFirstRuns lets two runs subscribe at the same time, as a run on request and a scheduled one can. Only
// one of them keeps its connection, so that Close returns.
func TestConcurrentFirstRuns(t *testing.T) {
	p := compile(t, Check{Kind: "silence", Target: startBroker(t, broker.Options{}), Subscribe: "home/#", Silent: time.Minute})
	var dialing, runs sync.WaitGroup
	dialing.Add(2)
	p.net.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialing.Done()
		dialing.Wait()
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	for range 2 {
		runs.Go(func() {
			if r := p.Run(t.Context(), Occasion{}); r.Class != OK {
				t.Errorf("got %+v, want a successful run", r)
			}
		})
	}
	runs.Wait()
	p.Close()
}

func TestListenerIsNotLimitedByTheDefaultWindow(t *testing.T) {
	b, address := inprocess.Start(t, broker.Options{DefaultInflight: 1}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	p := compile(t, Check{Kind: "silence", Target: address, ClientID: "watch", Subscribe: "home/#", Silent: time.Minute})
	if r := p.Run(t.Context(), Occasion{}); r.Class != OK {
		t.Fatalf("got %+v, want a successful run", r)
	}
	limits := b.LimitsOf("watch")
	isDefault := func(l broker.LimitInfo) bool { return l.Name == "default_inflight" }
	if len(limits) == 0 || slices.ContainsFunc(limits, isDefault) {
		t.Errorf("got %v, want the limits of a connected client without default_inflight", limits)
	}
}

func TestAQuietTopicDoesNotEndTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := compile(t, Check{Kind: KindValue, Target: "mqtt://127.0.0.1", Subscribe: "cellar/leak", Is: "true", KeepAlive: 18 * time.Hour})
		p.net.Dial = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go serveNoMessages(far)
			return near, nil
		}
		for year := range 3 {
			if r := p.Run(t.Context(), Occasion{}); r.Class != OK {
				t.Fatalf("after %d years: got %q, want a successful run", year, r.Message)
			}
			time.Sleep(365 * 24 * time.Hour)
		}
	})
}

// serveNoMessages answers the short packets of a subscriber on a pipe.
func serveNoMessages(c net.Conn) {
	defer c.Close()
	b := make([]byte, 1024)
	for {
		if _, err := c.Read(b); err != nil {
			return
		}
		switch packet.Type(b[0] >> 4) {
		case packet.CONNECT:
			_, _ = c.Write([]byte{0x20, 3, 0, 0, 0})
		case packet.SUBSCRIBE:
			_, _ = c.Write([]byte{0x90, 4, b[2], b[3], 0, 1})
		case packet.PINGREQ:
			_, _ = c.Write([]byte{0xD0, 0})
		default:
			return
		}
	}
}
