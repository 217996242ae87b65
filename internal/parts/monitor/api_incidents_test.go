package monitor

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func TestIncidents(t *testing.T) {
	h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close() //nolint:errcheck // its folder goes
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	bring := func(name, location string, ago time.Duration, c probe.Class) probe.Result {
		at := now.Add(-ago)
		r := probe.Result{Probe: name, Location: location, Scheduled: at, Start: at, Class: c}
		if c != probe.OK {
			r.Phase = probe.Connect
			r.Message = fmt.Sprintf("%v at %s", c, location)
			r.Hint = "look at it"
		}
		if err := h.Append([]probe.Result{r}); err != nil {
			t.Fatal(err)
		}
		return r
	}
	const m = time.Minute
	// Seen from two places, with one good run in between; it still fails.
	bring("heater", "attic", 12*m, probe.FailRefused)
	bring("heater", "cellar", 11*m, probe.FailTimeout)
	bring("heater", "attic", 10*m, probe.OK)
	bring("heater", "cellar", 8*m, probe.FailTimeout)
	last := bring("heater", "cellar", 4*m, probe.FailTimeout)
	// Another one before.
	bring("heater", "attic", 60*m, probe.FailDNS)
	// A probe that runs every 20 minutes, and works again.
	bring("garden", "attic", 100*m, probe.FailTLS)
	bring("garden", "attic", 80*m, probe.FailTLS)
	good := bring("garden", "attic", m, probe.OK)
	all, err := incidents(t.Context(), h, []monitor.State{
		{Probe: "heater", Active: true, Location: "cellar", Last: &last, StaleAfter: 5 * m},
		{Probe: "garden", Elsewhere: true, Places: []monitor.Place{{Location: "attic", Last: &good}}, StaleAfter: 61 * m},
	}, now, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, x := range all {
		got = append(got, fmt.Sprintf("%s at %s from %s to %s, ongoing %v, %d failures, %s in %s: %s, %s", x.Probe,
			strings.Join(x.Locations, "+"), now.Sub(x.From), now.Sub(x.To), x.Ongoing, x.Failures, x.Class, x.Phase, x.Message, x.Hint))
	}
	want := `heater at attic+cellar from 12m0s to 4m0s, ongoing true, 4 failures, refused in connect: refused at attic, look at it
heater at attic from 1h0m0s to 1h0m0s, ongoing false, 1 failures, dns in connect: dns at attic, look at it
garden at attic from 1h40m0s to 1h20m0s, ongoing false, 2 failures, tls in connect: tls at attic, look at it`
	if s := strings.Join(got, "\n"); s != want {
		t.Errorf("incidents are\n%s\nwant\n%s", s, want)
	}
}

// Where there are more than can be shown, the last ones are whole.
func TestManyIncidents(t *testing.T) {
	h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close() //nolint:errcheck // its folder goes
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	var all []probe.Result
	for i := range 2 * maxIncidents { // each fails three times, a minute apart
		for k := range 3 {
			at := now.Add(-time.Duration(k+1)*time.Minute - time.Duration(i)*time.Second/10)
			all = append(all, probe.Result{Probe: fmt.Sprint("p", i), Scheduled: at, Start: at, Class: probe.FailTimeout})
		}
	}
	if err := h.Append(all); err != nil {
		t.Fatal(err)
	}
	got, err := incidents(t.Context(), h, nil, now, nil)
	if err != nil || len(got) != maxIncidents {
		t.Fatalf("%d incidents, %v", len(got), err)
	}
	for _, x := range got {
		if x.Failures != 3 {
			t.Errorf("%s has %d failures", x.Probe, x.Failures)
		}
	}
}

func TestStatusPageShowsTheDowntime(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	for want, isDown := range map[string]func(second int) bool{
		"down for 1 min within 6 min": func(s int) bool { return s < 25 || s >= 295 },
		"down for 3 min within 6 min": func(s int) bool { return s%10 == 0 },
		"for 6 min":                   func(int) bool { return true },
	} {
		h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		var runs []probe.Result
		for s := 0; s < 360; s += 5 {
			at := now.Add(time.Duration(s)*time.Second - time.Hour)
			for _, location := range []string{"attic", "cellar"} {
				if isDown(s) {
					runs = append(runs, probe.Result{
						Probe: "a", Location: location, Run: uint64(s/5 + 1), Scheduled: at, Class: probe.FailTimeout,
					})
				}
			}
		}
		if err := h.Append(runs); err != nil {
			t.Fatal(err)
		}
		all, err := incidents(t.Context(), h, nil, now, nil)
		notices := publicIncidents(all, map[string]string{"a": "Charge"})
		if err != nil || len(notices) != 1 || notices[0].Length() != want {
			t.Errorf("got %+v, %v; want one notice %q", notices, err, want)
		}
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	}
}
