package monitor

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// askEvents reads the events that TestMonitorOperations has brought about.
func (w *world) askEvents() {
	w.T.Helper()
	list := func(told map[string]any) string {
		w.T.Helper()
		var all []string
		for _, e := range must[api.Page[EventInfo]](w, "events", told).Items {
			all = append(all, fmt.Sprintf("%s %s %s%s", e.Kind, e.State, e.Probe, strings.Join(e.Notifiers, ",")))
		}
		return strings.Join(all, ", ")
	}
	const silence, alert, bad, good = "silence ended bad, silence began bad", "alert firing bad", "probe failing bad", "probe ok good"
	tomorrow := time.Now().AddDate(0, 0, 1).Format(time.DateOnly)
	for _, x := range []struct {
		told map[string]any
		want string
	}{
		{nil, silence + ", " + good + ", " + alert + ", " + bad + ", " + good},
		{map[string]any{"probe": "g*"}, good + ", " + good},
		{map[string]any{"probe": "b*", "alert": "down"}, silence + ", " + alert},
		{map[string]any{"location": "attic", "kind": "probe"}, bad + ", " + good},
		{map[string]any{"kind": "silence", "alert": "up"}, ""},
		{map[string]any{"from": tomorrow}, ""},
		{map[string]any{"to": tomorrow, "kind": "alert"}, alert},
	} {
		if got := list(x.told); got != x.want {
			w.T.Errorf("events with %v are %s, want %s", x.told, got, x.want)
		}
	}
	var all []string
	told := map[string]any{"limit": 2}
	for {
		page := must[api.Page[EventInfo]](w, "events", told)
		for _, e := range page.Items {
			all = append(all, e.Kind)
		}
		if page.Next == "" {
			break
		}
		told["cursor"] = page.Next
	}
	if got := strings.Join(all, " "); got != "silence silence probe alert probe probe" {
		w.T.Errorf("page by page there are %s", got)
	}
	for _, told := range []map[string]any{
		{"kind": "lunch"}, {"from": "yesterday"}, {"from": "2026-12-02", "to": "2026-12-01"}, {"limit": 0}, {"cursor": "2"},
	} {
		if _, err := call[api.Page[EventInfo]](w, "events", told); apitest.Status(err) != http.StatusBadRequest {
			w.T.Errorf("%v: %v", told, err)
		}
	}
	o := w.Find("export-events")
	for format, want := range map[string]string{"csv": "time,kind,state,probe,", "jsonl": `{"time":"`} {
		var b strings.Builder
		if err := w.Local.Copy(w.T.Context(), o, map[string]any{"format": format, "kind": "probe"}, &b); err != nil {
			w.T.Error(err)
		}
		if !strings.HasPrefix(b.String(), want) || strings.Count(b.String(), "attic") != 2 || strings.Contains(b.String(), "silence") {
			w.T.Errorf("%s is %s", format, &b)
		}
	}
	w.Done[o.Name] = true
}
