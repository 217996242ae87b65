package monitor

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestPublicStatus reads the status page as strangers do. They see only what is marked as public.
func TestPublicStatus(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	serve := func(address string, public ...string) string {
		a := &API{Running: func() *Monitoring { return w.monitor }}
		s := api.New(api.Options{Logger: slog.New(slog.DiscardHandler), Public: public}, a.Extend)
		t.Cleanup(s.Close)
		return "http://" + apitest.Listen(t, s, address)
	}
	here := serve("127.0.0.1:0")
	hidden := serve("0.0.0.0:0")
	shown := serve("0.0.0.0:0", StatusPath)
	const badge = "/status/state.svg?service=The+%3Cb%3Ekitchen"
	other := []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: image"}
	for _, x := range []struct {
		url     string
		headers []string
		want    int
	}{
		{here + "/status", nil, http.StatusOK},
		{hidden + "/status", nil, http.StatusNotFound},
		{hidden + badge, nil, http.StatusNotFound},
		{shown + "/status", nil, http.StatusOK},
		{shown + "/status", other, http.StatusForbidden},
		{shown + badge, other, http.StatusOK},
		{here + badge, other, http.StatusForbidden},
		{shown + "/status/state.svg?service=bad", nil, http.StatusNotFound},
		{shown + "/status/other.svg", nil, http.StatusNotFound},
		{shown + api.Prefix + "/monitor/status", nil, http.StatusUnauthorized},
	} {
		if a, text := apitest.Ask(t, http.MethodGet, x.url, x.headers...); a.StatusCode != x.want {
			t.Errorf("%s %v: got %s, want %d: %.200s", x.url, x.headers, a.Status, x.want, text)
		}
	}
	for url, want := range map[string]bool{here: true, hidden: false, shown: true} { // the page links to it only then
		if _, text := apitest.Ask(t, http.MethodGet, url+api.Prefix+"/session"); strings.Contains(text, "status_page") != want {
			t.Errorf("%s: whoami says %s, want status_page: %v", url, text, want)
		}
	}
	a, page := apitest.Ask(t, http.MethodGet, shown+"/status")
	if policy := a.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") ||
		strings.Contains(policy, "unsafe") {
		t.Errorf("the policy is %q", policy)
	}
	_, state := apitest.Ask(t, http.MethodGet, shown+badge)
	_, availability := apitest.Ask(t, http.MethodGet, shown+strings.Replace(badge, "state", "availability", 1))
	for text, wanted := range map[string][]string{
		page:         {"The service is operational.", "The &lt;b&gt;kitchen", "<h2>house</h2>", "100 % available", "Planned maintenance"},
		state:        {"<svg", "The &lt;b&gt;kitchen", "works"},
		availability: {"<svg", "100 % in 90 days"},
	} {
		for _, x := range wanted {
			if !strings.Contains(text, x) {
				t.Errorf("%q is missing in %s", x, text)
			}
		}
		for _, secret := range []string{"<b>", "bad", "good", "attic", "cellar", "127.0.0.1", "did not come", "timeout"} {
			if strings.Contains(text, secret) {
				t.Errorf("the public sees %q in %s", secret, text)
			}
		}
	}
}

// TestPublicStatusIsCached: visitors get the page that was made for the first one.
func TestPublicStatusIsCached(t *testing.T) {
	asked := 0
	a := &API{Running: func() *Monitoring {
		asked++
		return nil
	}}
	s := api.New(api.Options{Logger: slog.New(slog.DiscardHandler)}, a.Extend)
	t.Cleanup(s.Close)
	for range 100 {
		if _, _, err := a.currentStatus(t.Context(), s); err == nil {
			t.Fatal("there is a page without a monitor")
		}
	}
	if asked != 1 {
		t.Errorf("100 visitors asked the monitor %d times", asked)
	}
}

func TestPublicNotices(t *testing.T) {
	noon := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	at := func(minutes int) time.Time { return noon.Add(time.Duration(minutes) * time.Minute) }
	titles := map[string]string{"a": "Charge", "b": "Bills"}
	got := publicIncidents([]Incident{
		{Probe: "a", From: at(60), To: at(70), Failures: 9, Ongoing: true},
		{Probe: "a", From: at(20), To: at(30), Failures: 9},
		{Probe: "b", From: at(10), To: at(25), Failures: 2},
		{Probe: "b", From: at(1), To: at(1), Failures: 1},
	}, titles)
	if len(got) != 1 || strings.Join(got[0].Services, "+") != "Bills+Charge" || !got[0].From.Equal(at(10)) || !got[0].To.Equal(at(30)) {
		t.Errorf("incidents are %+v", got)
	}
	all := publicMaintenance([]monitor.Planned{
		{Probes: []string{"a", "c"}, From: at(0), To: at(9), Cron: "0 3 * * *", Public: "New cables"},
		{Probes: []string{"c"}, From: at(1), To: at(9)},
		{Probes: []string{"a", "c"}, From: at(1440), To: at(1449), Cron: "0 3 * * *"},
		{Probes: []string{"a", "b", "c"}, From: at(2000), To: at(2009)},
	}, titles)
	if len(all) != 2 || strings.Join(all[0].Services, "+") != "Charge" || all[0].Text != "New cables" || all[1].Services != nil {
		t.Errorf("maintenance is %+v", all)
	}
}
