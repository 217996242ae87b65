package forward

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// moody is a destination with one answer for all faults. It refuses each payload that begins with "bad". Only the
// payload "invalid" gets a clear rejection.
type moody struct {
	batch     int
	rehearses bool          // it has a mark then, like a database
	wish      time.Duration // as Retry-After

	mu         sync.Mutex
	fails      func() bool // for any request; it may be nil
	requests   int
	rejections int
	mark       Mark
	got        []string
}

func (d *moody) set(fails func() bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fails = fails
}

func always() bool { return true }

func (d *moody) request(all []Message, keep bool) error {
	time.Sleep(time.Millisecond)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests++
	if slices.ContainsFunc(all, func(m Message) bool { return string(m.Payload) == "invalid" }) {
		d.rejections++
		return Rejection(errors.New("not this one"))
	}
	bad := slices.ContainsFunc(all, func(m Message) bool { return strings.HasPrefix(string(m.Payload), "bad") })
	if (d.fails != nil && d.fails()) || bad {
		return Refusal(retry.After(errors.New("no"), d.wish))
	}
	for _, m := range all {
		if keep && !(d.rehearses && d.mark.Covers(m.Mark)) {
			d.got, d.mark = append(d.got, string(m.Payload)), d.mark.Advance(m.Mark)
		}
	}
	return nil
}

func (d *moody) spec() Spec {
	o := BatchOptions{Messages: d.batch, LookAhead: true, Wants: func(m *Message) bool { return m.Topic != "a/unwanted" }}
	o.Yields = o.Wants
	if d.rehearses {
		o.Rehearse = func(_ context.Context, m *Message) error { return d.request([]Message{*m}, false) }
	}
	return Spec{Name: "sink", Filters: Patient([]string{"a/#"}), Work: func(ctx context.Context, q *Queue) error {
		return q.Batches(ctx, o, func(_ context.Context, b Batch) error { return d.request(b.Messages(), true) })
	}}
}

func (d *moody) taken() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.got)
}

// await waits for payloads in virtual time.
func (d *moody) await(t *testing.T, limit time.Duration, want ...string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(limit / 200) {
		got := d.taken()
		missing := slices.DeleteFunc(slices.Clone(want), func(p string) bool { return slices.Contains(got, p) })
		if len(missing) == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v these have not arrived: %q", limit, missing)
		}
	}
}

func (s *site) send(topic string, payloads ...string) {
	s.t.Helper()
	for _, p := range payloads {
		must(s.t, s.o.Broker.Publish(s.t.Context(), broker.Message{Topic: topic, Payload: []byte(p), QoS: 1}))
	}
}

func eachMood(t *testing.T, story func(*testing.T, *moody)) {
	t.Parallel()
	for name, d := range map[string]*moody{"single": {batch: 1}, "batch": {batch: 50}, "rehearsing": {batch: 50, rehearses: true}} {
		t.Run(name, func(t *testing.T) { inprocess.Bubble(t, func(t *testing.T) { story(t, d) }) })
	}
}

func TestAnOutageSetsNothingAsideAndKeepsTheOrder(t *testing.T) {
	eachMood(t, func(t *testing.T, d *moody) {
		s := start(t, broker.Options{}, d.spec())
		s.send("a/1", "first")
		d.await(t, time.Second, "first")
		d.set(always)
		s.send("a/0", "bad")
		want := []string{"first"}
		for i := range 100 {
			want = append(want, fmt.Sprint(i))
			s.send(fmt.Sprint("a/", i%3), fmt.Sprint(i))
		}
		time.Sleep(5 * time.Minute)
		if x := s.status(); x.State != Waiting || x.Backlog != 101 || x.Rejected != 0 {
			t.Errorf("got %+v, want state waiting, a backlog of 101 and no rejections", x)
		}
		for retries := s.status().Retries; s.status().Retries == retries; { // until a pause begins
			time.Sleep(100 * time.Millisecond)
		}
		d.set(nil)
		d.await(t, time.Minute, want...)
		if got := d.taken(); !slices.Equal(got, want) {
			t.Errorf("the order is %q", got)
		}
	})
}

func TestALoneMessageWaitsForEvidence(t *testing.T) {
	eachMood(t, func(t *testing.T, d *moody) {
		s := start(t, broker.Options{}, d.spec())
		s.send("a/1", "earlier")
		d.await(t, time.Second, "earlier")
		s.send("a/1", "bad")
		for range 120 {
			s.send("a/unwanted", "it ends no pause")
			time.Sleep(time.Second)
		}
		if n := s.status().Retries; n > 20 {
			t.Errorf("%d attempts in two minutes", n)
		}
		if x := s.status(); x.State != Waiting || x.Rejected != 0 || !strings.Contains(x.Hint, "forward skip sink") {
			t.Errorf("got %+v, want state waiting, no rejections and a hint to skip the message", x)
		}
		s.send("a/1", "good")
		d.await(t, time.Second, "good")
		wait.Until(t, "the verdict", func() bool { return s.status().Rejected == 1 && s.status().Backlog == 0 && s.status().State == Up })
	})
}

func TestManyRefusedMessagesStopNothing(t *testing.T) {
	need.Long(t)
	eachMood(t, func(t *testing.T, d *moody) {
		s := start(t, broker.Options{}, d.spec())
		s.send("a/unknown", slices.Repeat([]string{"bad"}, maxStreak+50)...)
		s.send("a/known", "1")
		d.await(t, time.Minute, "1")
		for _, payload := range []string{"2", "3"} {
			time.Sleep(20 * time.Second)
			s.send("a/known", payload)
			d.await(t, longestPause, payload) // it may have to wait for the end of a pause
		}
		wait.Until(t, "an empty queue", func() bool { return s.status().Backlog == 0 })
		d.mu.Lock()
		d.requests = 0
		d.mu.Unlock()
		s.send("a/unknown", "bad")
		s.send("a/known", "6")
		wait.Until(t, "an empty queue", func() bool { return s.status().Backlog == 0 })
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.requests > 6 {
			t.Errorf("a topic that is known to be bad costs %d requests", d.requests)
		}
	})
}

func TestLargeRefusedMessagesStopNothing(t *testing.T) {
	need.Long(t)
	eachMood(t, func(t *testing.T, d *moody) {
		s := start(t, broker.Options{}, d.spec())
		large := "bad" + strings.Repeat(".", 4<<20)
		s.send("a/camera", large, large+".")
		s.send("a/door", "1")
		d.await(t, 2*time.Minute, "1")
		s.send("a/door", "2")
		d.await(t, 2*time.Minute, "2")
	})
}

func TestABalancerWithABadServerCostsNoMessage(t *testing.T) {
	eachMood(t, func(t *testing.T, d *moody) {
		for servers := 2; servers <= 4; servers++ {
			d.set(func() bool { return d.requests%servers != 0 })
			s := start(t, broker.Options{}, d.spec())
			d.mark = Mark{}
			var want []string
			for i := range 20 {
				want = append(want, fmt.Sprint(servers, "-", i))
			}
			s.send("a/1", want...)
			d.await(t, 5*time.Minute, want...)
			s.stop()
		}
	})
}

// TestEveryGoodMessageArrives mixes bad messages with outages, an unsteady destination and restarts.
func TestEveryGoodMessageArrives(t *testing.T) {
	t.Parallel()
	for seed := range uint64(max(6, need.Sample(60))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { inprocess.Bubble(t, func(t *testing.T) { playFaults(t, seed) }) })
	}
}

func playFaults(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	luck := rand.New(rand.NewPCG(seed, 2))
	d := &moody{batch: []int{1, 20, 20}[seed%3], rehearses: seed%3 == 2}
	o := broker.Options{DataDir: t.TempDir()}
	s := start(t, o, d.spec())
	var good []string
	bad := map[string]bool{}
	for step := range 25 {
		switch r.IntN(8) {
		case 0:
			d.set(always)
		case 1:
			d.set(func() bool { return luck.IntN(5) == 0 })
		case 2, 3:
			d.set(nil)
		case 4:
			s.stop()
			s = start(t, o, d.spec())
		}
		for i := range r.IntN(8) {
			payload := fmt.Sprint(step, "-", i)
			device := r.IntN(4)
			if device == 0 || r.IntN(10) == 0 {
				payload = "bad" + payload
				bad[payload] = true
			} else {
				good = append(good, payload)
			}
			s.send(fmt.Sprint("a/", device), payload)
		}
		time.Sleep(time.Duration(r.IntN(1<<r.IntN(16))) * time.Millisecond)
	}
	d.set(nil)
	d.await(t, 2*time.Minute, good...)
	if got := d.taken(); d.rehearses && !slices.Equal(got, good) {
		t.Errorf("got  %q\nwant %q", got, good)
	}
	for i := 0; i < 2*flakyStrikes && s.status().Backlog > 0; i++ {
		s.send("a/9", "witness")
		time.Sleep(5 * time.Second)
	}
	q, _ := s.Queue("sink")
	aside, err := q.Rejected(t.Context())
	must(t, err)
	for _, m := range aside {
		delete(bad, string(m.Message.Payload))
	}
	if len(bad) > 0 || s.status().Backlog > 0 {
		t.Errorf("%v are not set aside: %+v", bad, s.status())
	}
}

func TestAForwardWithoutProgressSaysSo(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		d := &moody{batch: 1}
		answer := make(chan struct{})
		spec := d.spec()
		spec.Work = func(ctx context.Context, q *Queue) error {
			return q.Batches(ctx, BatchOptions{}, func(ctx context.Context, _ Batch) error {
				select {
				case <-answer:
				case <-ctx.Done():
				}
				return ctx.Err()
			})
		}
		s := start(t, broker.Options{}, spec)
		s.send("a/1", "1")
		time.Sleep(2 * stallAfter)
		if x := s.status(); !strings.Contains(x.Warning.What, "none has been delivered") {
			t.Errorf("got %+v, want a warning that no message has got through", x)
		}
		close(answer)
		wait.Until(t, "the end of the warning", func() bool { return s.status().Warning.What == "" })
	})
}

func TestARetryIsNoProgress(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		idle := func(ctx context.Context, _ *Queue) error { <-ctx.Done(); return nil }
		s := start(t, broker.Options{}, Spec{Name: "sink", Filters: Patient([]string{"a/#"}), Work: idle})
		s.send("a/1", "1")
		time.Sleep(2 * stallAfter)
		s.retry()
		if x := s.status(); x.Warning.What == "" {
			t.Errorf("the warning has ended: %+v", x)
		}
	})
}

func (s *site) retry() int {
	s.t.Helper()
	n, err := s.runners()[0].Retry(s.t.Context())
	must(s.t, err)
	return n
}

func (d *moody) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.requests
}

func TestRetryAfterHoldsUpOnlyItsMessage(t *testing.T) {
	eachMood(t, func(t *testing.T, d *moody) {
		d.wish = 6 * time.Minute
		s := start(t, broker.Options{}, d.spec())
		for i := range 3 {
			s.send("a/limited", "bad")
			s.send("a/other", fmt.Sprint(i))
			d.await(t, 2*longestPause+time.Second, fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		before := d.count()
		time.Sleep(time.Minute)
		if x := s.status(); d.count() != before || x.Rejected > 0 {
			t.Errorf("%d requests come too early: %+v", d.count()-before, x)
		}
		for i := 0; s.status().Backlog > 0; i++ {
			if i == enoughStrikes+1 {
				t.Fatalf("got %+v, want an empty queue after %d good messages", s.status(), i)
			}
			s.send("a/other", fmt.Sprint("late", i))
			d.await(t, longestPause+time.Second, fmt.Sprint("late", i))
			time.Sleep(d.wish + time.Minute)
		}
	})
}

func TestRetryAfterOfAnOutage(t *testing.T) {
	eachMood(t, func(t *testing.T, d *moody) {
		d.wish = time.Hour
		d.set(always)
		s := start(t, broker.Options{}, d.spec())
		var want []string
		for i := range 100 {
			want = append(want, fmt.Sprint(i))
		}
		s.send("a/1", want...)
		time.Sleep(2 * time.Minute)
		before := d.count()
		time.Sleep(10*time.Minute + time.Second)
		if n := d.count() - before; n > 21 {
			t.Errorf("%d requests in ten minutes, want one in %v", n, longestPause)
		}
		d.set(nil)
		s.retry()
		d.await(t, time.Second, want...)
		if got := d.taken(); !slices.Equal(got, want) {
			t.Errorf("the order is %q", got)
		}
	})
}

// A small queue has a small window.
func TestARefusedWindowStopsNothing(t *testing.T) {
	t.Parallel()
	for _, rehearses := range []bool{false, true} {
		t.Run(fmt.Sprint(rehearses), func(t *testing.T) {
			eachShape(t, func(t *testing.T, s *site, _ *destination) {
				d := &moody{batch: 50, rehearses: rehearses}
				spec := d.spec()
				bad := "bad" + strings.Repeat(".", 3000)
				spec.MaxQueued = 256 << 10
				must(t, s.Apply([]Spec{spec}))
				for range 30 {
					s.send("a/camera", bad)
					inprocess.Settle()
				}
				s.send("a/door", "1")
				s.send("a/unwanted", "it is no witness")
				d.await(t, 2*time.Minute, "1")
				for i := 2; s.status().Backlog > 0 && i < 10; i++ {
					s.send("a/door", fmt.Sprint(i))
					d.await(t, 2*time.Minute, fmt.Sprint(i))
					time.Sleep(2 * giveUpAfter)
				}
				if got, x := d.taken(), s.status(); x.Rejected != 30 || len(slices.Compact(slices.Sorted(slices.Values(got)))) != len(got) {
					t.Errorf("%q have arrived: %+v", got, x)
				}
			})
		})
	}
}

// The store cannot remove a message beyond the window, so a restart would find such a message in both sessions.
func TestAMessageBeyondTheWindowIsSetAsideInItsTurn(t *testing.T) {
	eachShape(t, func(t *testing.T, s *site, _ *destination) {
		d := &moody{batch: 50, fails: always}
		spec := d.spec()
		spec.MaxQueued = 256 << 10
		must(t, s.Apply([]Spec{spec}))
		for range 30 {
			s.send("a/camera", strings.Repeat(".", 3000))
			inprocess.Settle()
		}
		s.send("a/door", "invalid")
		time.Sleep(3 * time.Minute)
		d.mu.Lock()
		tried := d.rejections
		d.mu.Unlock()
		if tried == 0 {
			t.Fatal("the sink has not looked beyond its window")
		}
		s.expectCounts(31, 0)
		d.set(nil)
		time.Sleep(time.Minute)
		s.expectCounts(0, 1)
	})
}

// The node that runs the sink is lost at any moment of an inquiry, and later comes back.
func TestTheEvidenceOnThreeNodes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(max(2, need.Sample(12))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { inprocess.Bubble(t, func(t *testing.T) { loseTheNodeOfASink(t, seed) }) })
	}
}

func loseTheNodeOfASink(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 3))
	d := &moody{batch: []int{20, 20, 1}[seed%3], rehearses: seed%3 == 0}
	nodes := inprocess.PipedCluster(t, broker.Options{})
	var sites []*site
	for _, n := range nodes {
		sites = append(sites, attach(t, n, d.spec()))
	}
	var good []string
	send := func(round string) {
		for i := range 6 {
			good = append(good, fmt.Sprint(round, i))
			sites[2].send("a/good", fmt.Sprint(round, i))
			if i%3 == 0 {
				sites[2].send(fmt.Sprint("a/", round, i), fmt.Sprint("bad", round, i))
			}
		}
	}
	d.set(always)
	send("outage")
	time.Sleep(2 * time.Second)
	if x := sites[0].status(); x.Node != "node1" || x.State != Waiting || x.Rejected > 0 {
		t.Fatalf("got %+v, want state waiting on node1 and no rejections", x)
	}
	d.set(nil)
	sites[0].retry()
	time.Sleep(time.Duration(r.IntN(40_000)) * time.Microsecond) // a request takes a millisecond
	nodes[0].Network.Cut(true)
	sites[0].Close()
	send("later")
	d.await(t, 30*time.Second, good...)
	nodes[0].Network.Cut(false)
	if got := d.taken(); d.rehearses && !slices.Equal(got, good) {
		t.Errorf("got  %q\nwant %q", got, good)
	}
	wait.Until(t, "an empty queue", func() bool { return sites[1].status().Backlog == 0 })
	aside, err := sites[1].runners()[0].Rejected(t.Context())
	must(t, err)
	var got []string
	for _, m := range aside {
		got = append(got, string(m.Message.Payload))
	}
	want := []string{"badlater0", "badlater3", "badoutage0", "badoutage3"} // the loss of the node can repeat one
	if got = slices.Compact(slices.Sorted(slices.Values(got))); !slices.Equal(got, want) {
		t.Errorf("%q are set aside", got)
	}
}

func TestOldRefusedMessagesDoNotHoldUpNewOnes(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		d := &moody{batch: 50, rehearses: true}
		s := start(t, broker.Options{}, d.spec())
		s.send("a/1", slices.Repeat([]string{"bad"}, 500)...)
		s.send("a/1", "present")
		d.await(t, 15*time.Second, "present")
	})
}
