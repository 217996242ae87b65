package alert

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// phone is a receiver with a setting. It records the title and the text of each notification.
type phone struct {
	Address string
	line    *phoneLine
}

type phoneLine struct {
	summaryNotifier
	refuses bool
}

func (p phone) Send(_ context.Context, ms []Message) error {
	p.line.mu.Lock()
	defer p.line.mu.Unlock()
	switch {
	case p.Address == "wrong" || p.line.refuses:
		return Permanent(errors.New("404"))
	case p.line.down:
		return errors.New("the line is down")
	}
	p.line.got = append(p.line.got, Title(ms)+"\n"+Body(ms))
	return nil
}

// withPhone runs an engine whose only receiver has this address. dial changes the address in the plan.
func withPhone(t *testing.T, address string, f func(t *testing.T, w *world, line *phoneLine, dial func(string))) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		line := &phoneLine{}
		at := func(address string) map[string]Route { return map[string]Route{"ops": {Way: phone{address, line}}} }
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: map[string]map[string]string{"p": nil}, Notifiers: at(address)})
		defer func() { w.stop() }()
		f(t, w, line, func(address string) { w.plan.Notifiers = at(address) })
	})
}

func TestMendedReceiverGetsTheAlert(t *testing.T) {
	reload := func(w *world) { w.e.SetPlan(w.plan) }
	restart := func(w *world) {
		w.stop()
		w.start()
		w.fails("p")
	}
	for name, x := range map[string]struct {
		first string
		apply func(*world)
	}{
		"reload": {"wrong", reload}, "restart": {"wrong", restart},
		"the old address took it": {"another's", reload}, "it took it before a restart": {"another's", restart},
	} {
		t.Run(name, func(t *testing.T) {
			withPhone(t, x.first, func(t *testing.T, w *world, line *phoneLine, dial func(string)) {
				w.fails("p")
				time.Sleep(time.Minute)
				line.take()
				dial("right")
				x.apply(w)
				time.Sleep(time.Minute)
				if got := line.take(); !strings.HasPrefix(got, "CRITICAL: p (down)") || strings.Count(got, "since ") != 1 {
					t.Errorf("the mended receiver got %q", got)
				}
				reload(w)
				restart(w)
				time.Sleep(2 * time.Hour)
				wants(t, "it has the alert", line.take())
				w.works("p")
				time.Sleep(time.Minute)
				if got := line.take(); !strings.HasPrefix(got, "RESOLVED: p (down)") {
					t.Errorf("at the end it got %q", got)
				}
			})
		})
	}
}

func TestReceiverThatIsMendedAtItsServer(t *testing.T) {
	withPhone(t, "right", func(t *testing.T, w *world, line *phoneLine, _ func(string)) {
		line.refuses = true
		w.fails("p")
		time.Sleep(150 * time.Minute)
		if n := len(w.e.Deliveries()); n != 3 {
			t.Errorf("got %d attempts, want 3", n)
		}
		line.mu.Lock()
		line.refuses = false
		line.mu.Unlock()
		time.Sleep(time.Hour)
		wants(t, "within an hour", line.take(), "CRITICAL: p (down)")
	})
}

func TestMendedReceiverGetsTheEnd(t *testing.T) {
	for _, again := range []bool{false, true} {
		withPhone(t, "wrong", func(t *testing.T, w *world, line *phoneLine, dial func(string)) {
			w.fails("p")
			time.Sleep(time.Minute)
			w.works("p")
			time.Sleep(time.Minute)
			want := "MISSED AND RESOLVED: p (down), after 1m0s\n"
			if again { // a late end would close the new alert
				w.fails("p")
				time.Sleep(time.Minute)
				want = "CRITICAL: p (down)"
			}
			dial("right")
			w.e.SetPlan(w.plan)
			time.Sleep(2 * time.Hour)
			if got := line.take(); !strings.HasPrefix(got, want) || strings.Count(got, "server: ") != 1 {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestMissedOutage(t *testing.T) {
	withPhone(t, "right", func(t *testing.T, w *world, line *phoneLine, _ func(string)) {
		outage := func() {
			line.setDown(true)
			w.fails("p")
			time.Sleep(5 * time.Minute)
			w.works("p")
			time.Sleep(time.Minute)
		}
		back := func() string {
			line.setDown(false)
			time.Sleep(11 * time.Minute)
			return line.take()
		}
		outage()
		got := back()
		wants(t, "one outage", got, "MISSED AND RESOLVED: p (down), after 5m0s\n", "it fired and ended before")
		if strings.Contains(got, "CRITICAL") {
			t.Errorf("it is over, but: %s", got)
		}
		outage()
		w.fails("p")
		if got = back(); !strings.HasPrefix(got, "CRITICAL: p (down)\n") || !strings.Contains(got, "MISSED AND RESOLVED") {
			t.Errorf("an outage, and the next one: %s", got)
		}
	})
}

// TestOnlyRejectedMessagesAreOwed: a receiver that takes messages one by one rejects one of them.
func TestOnlyRejectedMessagesAreOwed(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: rejectsA2{}}}})
		defer w.stop()
		w.fails("a1", "a2", "b1")
		time.Sleep(time.Minute)
		if _, lacking := w.e.Arrived(); fmt.Sprint(lacking) != "map[{down a2}:[ops]]" {
			t.Errorf("undelivered are %v", lacking)
		}
	})
}

type rejectsA2 struct{}

func (rejectsA2) Send(_ context.Context, ms []Message) error {
	return sendEach(ms, func(m Message) error {
		if m.Probe == "a2" {
			return Permanent(errors.New("no"))
		}
		return nil
	})
}

func TestChangedCause(t *testing.T) {
	nobody := func(r *probe.Result) {
		r.Class = probe.FailTimeout
		r.Message = "no device publishes its state"
	}
	lamp := func(r *probe.Result) {
		r.Class = probe.FailAssertion
		r.Message = "offline: lamp"
		r.Silent = []string{"lamp"}
	}
	refused := func(r *probe.Result) {
		r.Class = probe.FailRefused
		r.Message = fmt.Sprint("refused at ", r.Start.Unix())
	}
	startWithRule(t, &Rule{Name: "down", When: "!ok"}, 0, func(t *testing.T, w *world, x *inbox) {
		runs := func(n int, failure func(*probe.Result)) {
			for range n {
				w.observeRun(failure)
				time.Sleep(time.Minute)
			}
		}
		runs(1, nobody)
		x.take()
		runs(1, lamp)
		wants(t, "a device is down", x.take(), "CRITICAL, CHANGED: p (down): offline: lamp")
		runs(1, refused)
		runs(1, lamp)
		wants(t, "one run failed in another way", x.take())
		runs(2, refused)
		wants(t, "two did", x.take(), "CRITICAL, CHANGED: p (down): refused at")
		runs(3, refused)
		wants(t, "only a number differs", x.take())
		for range 10 {
			runs(2, lamp)
			runs(2, refused)
		}
		if n := strings.Count(x.take(), "cause: "); n != 2 {
			t.Errorf("%d messages while the cause flaps", n)
		}
		runs(31, lamp)
		wants(t, "it has settled", x.take(), "CRITICAL, CHANGED: p (down): offline: lamp")
	})
}

func TestFirstMessageIsNoChange(t *testing.T) {
	withRule(t, "!ok", func(w *world, expect func(string)) {
		failTwice := func(class probe.Class) {
			for range 2 {
				w.see(class, []string{"a1"})
				time.Sleep(time.Second)
			}
		}
		failTwice(probe.FailTimeout)
		failTwice(probe.FailRefused) // within group_wait
		expect("firing a1, firing a1")
		failTwice(probe.FailTLS)
		expect("changed a1")
	})
}
