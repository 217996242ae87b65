package alert

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// inbox keeps whole messages.
type inbox struct {
	mu  sync.Mutex
	all []Message
}

func (x *inbox) Send(_ context.Context, ms []Message) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(x.all, ms...)
	return nil
}

// take returns the titles and texts that have arrived since the last call.
func (x *inbox) take() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	var b strings.Builder
	for i := range x.all {
		b.WriteString(Title(x.all[i:i+1]) + "\n" + x.all[i].Text() + "\n")
	}
	x.all = nil
	return b.String()
}

// startWithRule runs an engine with one rule for the probe p.
func startWithRule(t *testing.T, r *Rule, stale time.Duration, f func(t *testing.T, w *world, x *inbox)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		x := &inbox{}
		r.To = []string{"ops"}
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{r}, Probes: map[string]map[string]string{"p": nil},
			Stale: map[string]time.Duration{"p": stale}, Notifiers: map[string]Route{"ops": {Way: x}},
		})
		defer w.stop()
		f(t, w, x)
	})
}

// groupWait is longer than the time that a message waits for others.
const groupWait = 12 * time.Second

// observeRun passes the engine a run that begins now.
func (w *world) observeRun(change func(*probe.Result)) {
	r := result(time.Now(), probe.OK, time.Millisecond)
	r.Probe = "p"
	r.Target = "mqtts://localhost"
	change(&r)
	w.e.Evaluate([]probe.Result{r})
	synctest.Wait()
}

func wants(t *testing.T, when, got string, want ...string) {
	t.Helper()
	if len(want) == 0 && got != "" {
		t.Errorf("%s: people are told:\n%s", when, got)
	}
	for _, x := range want {
		if !strings.Contains(got, x) {
			t.Errorf("%s: no %q in:\n%s", when, x, got)
		}
	}
}

// TestCertificateAlert checks that the alert names the certificate's expiry and not an older failure, and keeps firing
// while the server is unreachable.
func TestCertificateAlert(t *testing.T) {
	startWithRule(t, &Rule{Name: "certificate", When: "certificate_days < 14", Severity: "warning"},
		0, func(t *testing.T, w *world, x *inbox) {
			refused := func(r *probe.Result) {
				r.Class = probe.FailConnection
				r.Message = "connection refused"
			}
			end := time.Now().Add(4 * 24 * time.Hour)
			w.observeRun(refused)
			w.observeRun(func(r *probe.Result) { r.CertificateEnd = end })
			time.Sleep(groupWait)
			got := x.take()
			wants(t, "at first", got, "WARNING: p (certificate)", "cause: the certificate of mqtts://localhost expires on "+end.UTC().
				Format(time.DateTime))
			if strings.Contains(got, "refused") {
				t.Errorf("it quotes a run that has nothing to do with it:\n%s", got)
			}
			w.observeRun(refused)
			time.Sleep(time.Minute)
			wants(t, "while the server is away", x.take())
			w.observeRun(func(r *probe.Result) { r.CertificateEnd = end.Add(1000 * time.Hour) })
			time.Sleep(groupWait)
			wants(t, "with a new certificate", x.take(), "RESOLVED: p (certificate)")
			w.observeRun(func(r *probe.Result) {
				r.CertificateEnd = end
				r.CertificateAuthority = "Home CA"
			})
			time.Sleep(groupWait)
			wants(t, "with an old authority", x.take(), "the certificate of the CA Home CA in the chain of mqtts://localhost expires")
		})
}

// TestKeepFiringFor checks that a flapping probe causes one notification.
func TestKeepFiringFor(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "!ok", KeepFiringFor: time.Minute}, 0, func(t *testing.T, w *world, x *inbox) {
		for range 10 {
			w.observeRun(func(r *probe.Result) { r.Class = probe.FailTimeout })
			time.Sleep(10 * time.Second)
			w.observeRun(func(*probe.Result) {})
			time.Sleep(50 * time.Second)
		}
		if got := x.take(); strings.Count(got, "\nsince ") != 1 || strings.Contains(got, "RESOLVED") {
			t.Errorf("people are told:\n%s", got)
		}
		time.Sleep(time.Minute)
		wants(t, "a minute later", x.take(), "RESOLVED: p (down)")
	})
}

// TestEachSilentDeviceIsReported includes devices that fall silent while others already are.
func TestEachSilentDeviceIsReported(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "!ok"}, 0, func(t *testing.T, w *world, x *inbox) {
		silent := func(names ...string) {
			w.observeRun(func(r *probe.Result) {
				r.Class = probe.FailTimeout
				r.Silent = names
				r.Message = "silent: " + strings.Join(names, ", ")
			})
			time.Sleep(groupWait)
		}
		silent("one")
		wants(t, "the first", x.take(), "CRITICAL: p (down)", "silent: one\n")
		silent("one")
		wants(t, "nothing new", x.take())
		silent("one", "two")
		wants(t, "the second", x.take(), "CRITICAL, CHANGED: p (down)", "silent: one, two")
		silent("two")
		wants(t, "one is back", x.take(), "CRITICAL, CHANGED: p (down)", "silent: two")
		w.observeRun(func(r *probe.Result) {
			r.Ended = []probe.Match{probe.Match{Device: "two", Since: r.Start.Add(-14 * time.Minute)}.Ending(probe.Recovered, "", r.Start)}
		})
		time.Sleep(groupWait)
		wants(t, "all are back", x.take(), "RESOLVED: p (down)", "\nrecovered: two after 14m0s\n")
	})
}

// TestDeadAgent: the last results of an agent that died do not keep an alert firing. The alert ends as resolved only if
// another location measures.
func TestDeadAgent(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "failed(3) >= 1"}, time.Minute, func(t *testing.T, w *world, x *inbox) {
		fails := func(r *probe.Result) {
			r.Class = probe.FailTimeout
			r.Location = "attic"
		}
		w.observeRun(fails)
		time.Sleep(groupWait)
		wants(t, "at first", x.take(), "CRITICAL: p (down)", "1 of the last 3 runs failed at attic")
		time.Sleep(2 * time.Minute)
		wants(t, "nobody looks", x.take(), "NO LONGER MEASURED: p (down)", "no longer measured at: attic")
		w.observeRun(fails)
		time.Sleep(50 * time.Second)
		w.observeRun(func(r *probe.Result) { r.Location = "cellar" })
		time.Sleep(20 * time.Second)
		w.observeRun(func(r *probe.Result) { r.Location = "cellar" })
		time.Sleep(groupWait)
		wants(t, "another place looks", x.take(), "RESOLVED: p (down)", "no longer measured at: attic")
	})
}

// TestRemovedProbe checks that the recipients of a probe's alert are notified of its removal.
func TestRemovedProbe(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "!ok"}, 0, func(t *testing.T, w *world, x *inbox) {
		w.observeRun(func(r *probe.Result) { r.Class = probe.FailTimeout })
		time.Sleep(groupWait)
		wants(t, "at first", x.take(), "CRITICAL: p (down)")
		w.plan.Probes = nil
		w.e.SetPlan(w.plan)
		time.Sleep(groupWait)
		wants(t, "without the probe", x.take(), "REMOVED: p (down)")
	})
}

// TestValueOfADeadAgent checks that an alert on a value also ends when no agent measures the value any more.
func TestValueOfADeadAgent(t *testing.T) {
	startWithRule(t, &Rule{Name: "cold", When: `value("payload.t") < 15`}, time.Minute, func(t *testing.T, w *world, x *inbox) {
		w.observeRun(func(r *probe.Result) {
			r.Location = "attic"
			r.Values = map[string]float64{"payload.t": 12}
		})
		time.Sleep(groupWait)
		wants(t, "at first", x.take(), "CRITICAL: p (cold)", "cause: payload.t is 12 at attic")
		time.Sleep(2 * time.Minute)
		wants(t, "nobody looks", x.take(), "NO LONGER MEASURED: p (cold)")
	})
}

// TestAgentComesBack checks that an agent's results from before its death do not count when it returns.
func TestAgentComesBack(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "failed(3) >= 2"}, time.Minute, func(t *testing.T, w *world, x *inbox) {
		for range 3 {
			w.observeRun(func(r *probe.Result) { r.Class = probe.FailTimeout })
			time.Sleep(groupWait)
		}
		wants(t, "at first", x.take(), "CRITICAL: p (down)")
		time.Sleep(2 * time.Minute)
		wants(t, "nobody looks", x.take(), "NO LONGER MEASURED: p (down)")
		w.observeRun(func(*probe.Result) {})
		time.Sleep(groupWait)
		wants(t, "it works", x.take())
	})
}

// TestSilenceIsReportedSoon checks that a lack of runs is reported in less than half a minute.
func TestSilenceIsReportedSoon(t *testing.T) {
	startWithRule(t, &Rule{Name: "dead", When: "silence() > 31s"}, 0, func(t *testing.T, w *world, x *inbox) {
		w.observeRun(func(*probe.Result) {})
		time.Sleep(31*time.Second + quickTick + groupWait)
		wants(t, "nobody looks", x.take(), "CRITICAL: p (dead)")
	})
}

// TestHowLongItLasted: an outage begins with the first failure, and ends with the first run that succeeds everywhere,
// whenever the alert began and ended.
func TestHowLongItLasted(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "failed(3) >= 2", KeepFiringFor: 10 * time.Minute},
		time.Hour, func(t *testing.T, w *world, x *inbox) {
			fails := func(r *probe.Result) {
				r.Location = "attic"
				r.Class = probe.FailConnection
				r.Message = "connection refused"
				r.Hint = "does it run?"
			}
			begin := time.Now().UTC()
			at := func(minute int) string { return begin.Add(time.Duration(minute) * time.Minute).Format(inUTC) }
			for range 2 {
				w.observeRun(func(*probe.Result) {}) // in the cellar
				w.observeRun(fails)
				time.Sleep(time.Minute)
			}
			wants(t, "at first", x.take(), "CRITICAL: p (down): connection refused\n", "\nsince "+at(0)+"\n",
				"\ncause: connection refused (2 of the last 3 runs failed at attic)\n",
				"\nserver: mqtts://localhost, seen from attic; working from cellar\n", "\ntry: does it run?\n")
			for range 20 {
				w.observeRun(func(r *probe.Result) { r.Location = "attic" })
				time.Sleep(time.Minute)
			}
			wants(t, "at the end", x.take(), "RESOLVED: p (down), after 2m0s\n",
				"\nlasted 2m0s, from "+at(0)+" to "+at(2)+"\n", "\ncause was: connection refused (2 of")
		})
}

func TestAlertOfADeviceCountsNoRuns(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "failed(3) >= 2"}, time.Hour, func(t *testing.T, w *world, x *inbox) {
		const sentence = "hass has been offline for 3 minutes"
		for range 2 {
			w.observeRun(func(r *probe.Result) {
				r.Class = probe.FailAssertion
				r.Message = sentence
				r.Silent = []string{"hass"}
			})
			time.Sleep(time.Minute)
		}
		wants(t, "the alert", x.take(), "\ncause: "+sentence+"\n")
	})
}
