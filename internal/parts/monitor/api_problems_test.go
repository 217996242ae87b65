package monitor

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// now reads what is wrong in a watched world, and what is planned.
func (w *world) now() {
	w.T.Helper()
	all := must[api.Page[ProblemInfo]](w, "problems", nil).Items
	if len(all) != 1 || all[0].Probe != "bad" || all[0].Severity != "critical" || all[0].Cause != "it did not come" ||
		all[0].Locations[0] != "attic" || all[0].Alerts[0] != "down" || all[0].Quiet {
		w.T.Errorf("problems are %+v", all)
	}
	plans := must[api.Page[MaintenanceInfo]](w, "maintenance", map[string]any{"ahead": "2h"}).Items
	if len(plans) != 1 || plans[0].Running || plans[0].Probes[0] != "good" || !plans[0].From.After(time.Now()) {
		w.T.Errorf("maintenance is %+v", plans)
	}
	if plans = must[api.Page[MaintenanceInfo]](w, "maintenance", map[string]any{"from": "2020-01-01", "to": "2020-02-01"}).
		Items; len(plans) != 0 {
		w.T.Errorf("maintenance was %+v", plans)
	}
	for _, told := range []map[string]any{{"from": "soon"}, {"to": "soon"}, {"to": "2020-01-01"}, {"ahead": "-1h"}} {
		if _, err := call[api.Page[MaintenanceInfo]](w, "maintenance", told); apitest.Status(err) != http.StatusBadRequest {
			w.T.Errorf("maintenance with %v: %v", told, err)
		}
	}
}

func TestProblems(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	at := func(location string, since, last time.Duration, c probe.Class) monitor.Place {
		r := &probe.Result{Location: location, Scheduled: now.Add(-last), Start: now.Add(-last), Class: c}
		if c != probe.OK {
			r.Phase = probe.Connect
			r.Message = "no answer at " + location
			r.Hint = "look at it"
		}
		return monitor.Place{Location: location, Since: now.Add(-since), Last: r}
	}
	const s, m, h = time.Second, time.Minute, time.Hour
	down := alert.Alert{
		Key: alert.Key{Rule: "down"}, Severity: "critical", Since: now.Add(-20 * m), Fired: now,
		Told: now.Add(-m), To: []string{"ops", "night"},
	}
	slow := alert.Alert{
		Key: alert.Key{Rule: "slow"}, Severity: "warning", Since: now.Add(-30 * m), Fired: now,
		Told: now.Add(-2 * m), To: []string{"ops"}, Cause: "it took 2s",
	}
	for name, x := range map[string]struct {
		places     []monitor.Place
		firing     []alert.Alert
		quiet      string // the rule that nobody is told of
		maintained bool
		want       string
	}{
		"works": {places: []monitor.Place{at("attic", h, s, probe.OK)}},
		"fails, nobody knows": {
			places: []monitor.Place{at("attic", 5*m, s, probe.FailTimeout), at("cellar", h, s, probe.OK)},
			want:   "failing [attic] works at [cellar]  since 5m0s: timeout, no answer at attic, look at it; [] quiet false",
		},
		"fails at two": {
			places: []monitor.Place{
				at("attic", 5*m, s, probe.FailTimeout), at("cellar", 6*m, s, probe.FailDNS),
			}, firing: []alert.Alert{slow, down}, want: "failing [attic cellar] works at [] critical since " +
				"6m0s: dns, no answer at cellar, look at it; [ops night] quiet false",
		},
		"stale": {
			places: []monitor.Place{at("attic", h, 20*m, probe.FailTimeout)},
			want:   "stale [attic] works at []  since 20m0s: , no runs since 2026-12-20T11:40:00Z, ; [] quiet false",
		},
		"fails here, dead there": {
			places: []monitor.Place{at("attic", h, 20*m, probe.OK), at("cellar", m, s, probe.FailDNS)},
			want:   "failing [cellar] works at []  since 1m0s: dns, no answer at cellar, look at it; [] quiet false",
		},
		"slow": {
			places: []monitor.Place{at("attic", h, s, probe.OK)}, firing: []alert.Alert{slow},
			want: "alert [attic] works at [] warning since 30m0s: , it took 2s, ; [ops] quiet false",
		},
		"silenced": {
			places: []monitor.Place{at("attic", h, s, probe.OK)}, firing: []alert.Alert{slow},
			quiet: "slow", want: "alert [attic] works at [] warning since 30m0s: , it took 2s, ; [ops] quiet true",
		},
		"half silenced": {
			places: []monitor.Place{at("attic", h, s, probe.OK)}, firing: []alert.Alert{slow, down},
			quiet: "slow", want: "alert [attic] works at [] critical since 30m0s: , it took 2s, ; [ops night] quiet false",
		},
		"maintained": {
			places: []monitor.Place{at("attic", m, s, probe.FailTLS)}, maintained: true,
			want: "failing [attic] works at []  since 1m0s: tls, no answer at attic, look at it; [] quiet true",
		},
	} {
		p, is := problemWith(&monitor.State{Elsewhere: true, Places: x.places, Maintained: x.maintained, StaleAfter: 5 * m},
			x.firing, now, func(k alert.Key) bool { return k.Rule == x.quiet })
		got := ""
		if is {
			got = fmt.Sprintf("%s %v works at %v %s since %s: %s, %s, %s; %v quiet %v",
				p.State, p.Locations, p.Works, p.Severity, now.Sub(p.Since), p.Class, p.Cause, p.Hint, p.Notified, p.Quiet)
		}
		if got != x.want {
			t.Errorf("%s:\ngot  %q\nwant %q", name, got, x.want)
		}
	}
}
