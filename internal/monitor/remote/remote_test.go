package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve runs a broker at an address until the function is called.
func serve(t *testing.T, address string) (stop func()) {
	t.Helper()
	b, err := broker.New(broker.Options{
		Listeners: []broker.Listener{{URL: "tcp://" + address}}, SysInterval: -1,
		Logger: slog.New(slog.DiscardHandler), ShutdownGrace: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() {
		if err := b.Serve(ctx); err != nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		run.Wait()
	}
}

func options(t *testing.T, address string) client.Options {
	t.Helper()
	o, err := Link{URL: "mqtt://" + address}.Options(secret.Place{})
	if err != nil {
		t.Fatal(err)
	}
	o.MinBackoff = 10 * time.Millisecond
	o.MaxBackoff = 50 * time.Millisecond
	return o
}

func run(n int) probe.Result {
	at := time.Now().UTC().Add(-time.Hour).Add(time.Duration(n) * time.Second)
	return probe.Result{Probe: "heater", Location: "a lie", Run: uint64(n), Scheduled: at, Start: at, Class: probe.OK}
}

// resultStore keeps results, and fails at first.
type resultStore struct {
	mu    sync.Mutex
	fails int
	runs  map[uint64]string
}

func (s *resultStore) keep(rs []probe.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fails--
	if s.fails >= 0 {
		return errors.New("the disk is full")
	}
	for _, r := range rs {
		s.runs[r.Run] = r.Location
	}
	return nil
}

func (s *resultStore) has(t *testing.T, n int) {
	t.Helper()
	wait.NoError(t, "the results", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.runs) != n {
			return fmt.Errorf("got %d, want %d", len(s.runs), n)
		}
		return nil
	})
}

func TestNothingIsLostWhileTheLineIsDown(t *testing.T) {
	address, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	quiet := slog.New(slog.DiscardHandler)
	agent := func() (a *Agent, stop func()) {
		a, err := NewAgent(options(t, address), dir, Beat{Location: "attic", Probes: 1}, quiet)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		var over sync.WaitGroup
		over.Go(func() {
			if err := a.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		return a, func() { cancel(); over.Wait() }
	}
	a, stop := agent()
	for i := range 10 {
		a.Ship([]probe.Result{run(i)})
	}
	stop() // the agent's machine restarts while the hub is still unreachable
	a, stop = agent()
	a.Ship([]probe.Result{run(10), run(11)})

	end := serve(t, address)
	s := &resultStore{fails: 2, runs: map[uint64]string{}}
	h := NewHub(options(t, address), []string{"attic"}, s.keep, quiet)
	ctx, cancel := context.WithCancel(context.Background())
	var hub sync.WaitGroup
	hub.Go(func() { h.Run(ctx) })
	s.has(t, 12)
	for n, l := range s.runs {
		if l != "attic" {
			t.Errorf("run %d came from %q", n, l)
		}
	}
	wait.NoError(t, "the agent in the attic", func() error {
		all := h.Agents()
		if len(all) != 1 || all[0].Location != "attic" || all[0].Probes != 1 || all[0].Uncertainty <= 0 {
			return fmt.Errorf("the agents are %+v", all)
		}
		return nil
	})
	cancel()
	hub.Wait()
	stop()
	end()
}

func TestInvalidResultsAreSkipped(t *testing.T) {
	h := NewHub(client.Options{}, []string{"attic"}, nil, slog.New(slog.DiscardHandler))
	late := run(1)
	late.Scheduled = time.Now().AddDate(1, 0, 0)
	_, future, err := pack([]probe.Result{late})
	if err != nil {
		t.Fatal(err)
	}
	for location, b := range map[string]string{"attic": "{", "cellar": "[]", "attic ": "[]"} {
		if rs, err := h.read(location, []byte(b)); err == nil {
			t.Errorf("%s from %s gives %v", b, location, rs)
		}
	}
	if _, err := h.read("attic", future); err == nil {
		t.Error("a result of next year is taken")
	}
	h.Allow([]string{"cellar"})
	if _, err := h.read("cellar", []byte("[]")); err != nil {
		t.Errorf("after a reload: %v", err)
	}
	if _, err := h.read("attic", []byte("[]")); err == nil {
		t.Error("a location that is not taken any more still is")
	}
}

func TestMessagesAreBounded(t *testing.T) {
	var rs []probe.Result
	for i := range 100 {
		r := run(i)
		r.Message = strings.Repeat("x", 10_000)
		rs = append(rs, r)
	}
	var back int
	for messages := 0; len(rs) > 0; messages++ {
		n, b, err := pack(rs)
		if err != nil || n == 0 || len(b) > maxMessage+1 || messages > 20 {
			t.Fatalf("%d results in %d bytes, %v", n, len(b), err)
		}
		rs = rs[n:]
		back += n
	}
	if back != 100 {
		t.Errorf("%d results, want 100", back)
	}
}

func TestOffset(t *testing.T) {
	at := time.Now()
	s := time.Second
	// The hub's clock is 10 s ahead. The request takes 1 s, the hub 2 s, and the response 3 s.
	ahead, give := offset(at, at.Add(11*s), at.Add(13*s), at.Add(6*s))
	if ahead != 9*s || give != 2*s {
		t.Errorf("the offset is %v +- %v", ahead, give)
	}
}

func TestLocations(t *testing.T) {
	for _, good := range []string{"attic", "room 7", "küche"} {
		if err := CheckLocation(good); err != nil {
			t.Error(err)
		}
	}
	if bad := slices.IndexFunc([]string{"", "a/b", "+", "a#"}, func(s string) bool { return CheckLocation(s) == nil }); bad >= 0 {
		t.Error(fmt.Sprint("location ", bad, " is taken"))
	}
}

// TestBackAfterTakeover: another client connects with the client identifier of the hub, then with that of the agent.
// Both connect again, and no result is lost.
func TestBackAfterTakeover(t *testing.T) {
	address, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	defer serve(t, address)()
	quiet := slog.New(slog.DiscardHandler)
	a, err := NewAgent(options(t, address), t.TempDir(), Beat{Location: "attic"}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	s := &resultStore{runs: map[uint64]string{}}
	h := NewHub(options(t, address), nil, s.keep, quiet)
	a.again, h.again = time.Millisecond, time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var over sync.WaitGroup
	over.Go(func() { _ = a.Run(ctx) })
	over.Go(func() { h.Run(ctx) })
	defer over.Wait()
	defer cancel()
	a.Ship([]probe.Result{run(0)})
	s.has(t, 1)
	for i, id := range []string{"myelin-monitor-hub", "myelin-monitor-attic"} {
		o := options(t, address)
		o.ClientID = id
		o.SessionExpiry = -1
		o.ManualAck, o.OnMessage = true, func(*client.Received) {} // its messages are delivered again
		c, err := client.New(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Connect(ctx); err != nil {
			t.Fatal(err)
		}
		a.Ship([]probe.Result{run(2*i + 1)})
		<-c.Done() // the other one is back
		_ = c.Close()
		a.Ship([]probe.Result{run(2*i + 2)})
		s.has(t, 2*i+3)
	}
}

func TestReportsAreCountedFirst(t *testing.T) {
	for silent, want := range map[int]int{100_000: 100_000, 2 * maxValues: 0} {
		var r probe.Result
		err := decodeReport([]byte(`{"silent":[`+strings.Repeat(`"a",`, silent-1)+`"a"]}`), &r)
		if len(r.Silent) != want || (err == nil) != (want > 0) {
			t.Errorf("of %d devices: got %d and the error %v, want %d", silent, len(r.Silent), err, want)
		}
	}
}
