package monitor

import (
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// watchDevices starts a monitor with these probes at the location cellar.
func (w *world) watchDevices(probes string) *monitor.Monitor {
	w.T.Helper()
	quiet := slog.New(slog.DiscardHandler)
	dir := w.T.TempDir()
	config := func(probes string) *monitor.Config {
		text := fmt.Appendf(nil, "location: cellar\ndefaults: {target: '%s'}\nprobes: [%s]\n", w.Broker.Addresses()[0], probes)
		c, err := monitor.Read(filepath.Join(dir, "monitor.yaml"), text, monitor.Options{})
		if err != nil {
			w.T.Fatal(err)
		}
		return c
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet})
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = h.Close() })
	m := monitor.New(config(probes), h, quiet)
	w.T.Cleanup(func() { m.SetConfig(config("{name: other}")) }) // it closes the connections of the others
	w.monitor = &Monitoring{Monitor: m, Results: h, Alerts: w.monitor.Alerts}
	return m
}

// publisher connects a client that publishes.
func (w *world) publisher() func(topic, payload string, retain bool) {
	w.T.Helper()
	device, err := mqtt.New(mqtt.Options{Servers: []string{w.Broker.Addresses()[0]}})
	if err == nil {
		err = device.Connect(w.T.Context())
	}
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = device.Close() })
	return func(topic, payload string, retain bool) {
		w.T.Helper()
		m := &mqtt.Message{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: retain}
		if _, err := device.Publish(w.T.Context(), m); err != nil {
			w.T.Fatal(err)
		}
	}
}

// TestDevices: each device is there with its state, page by page, also those that an agent misses.
func TestDevices(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	m := w.watchDevices("{name: sensors, kind: silence, subscribe: home/+, silent: 10m}, {name: plugs," +
		" kind: online, subscribe: tele/+/LWT}")
	say := w.publisher()
	say("tele/lamp/LWT", "Offline", true)
	say("tele/plug/LWT", "Online", true)
	for _, name := range []string{"plugs", "sensors"} {
		if _, err := m.Now(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	say("home/Heater", "21", false)
	say("home/lamp", "on", false)
	now := time.Now()
	if err := m.Take([]probe.Result{
		{
			Probe: "sensors", Kind: "silence", Location: "attic", Scheduled: now, Start: now,
			Class: probe.FailTimeout, Silent: []string{"fan", "lamp"},
		},
	}); err != nil {
		t.Fatal(err)
	}
	list := func(told map[string]any) (string, string) {
		page := must[api.Page[DeviceInfo]](w, "devices", told)
		var all []string
		for _, d := range page.Items {
			if d.State == track.DeviceHeard != (time.Since(d.Heard) < time.Hour) ||
				d.State == track.DeviceOffline == d.Offline.IsZero() || (d.Probe == "sensors" && d.Limit != 600) {
				t.Errorf("got %+v, want times that match the state, and a limit of 600 for sensors", d)
			}
			all = append(all, d.Probe+" "+d.Location+" "+d.Device+" "+d.State)
		}
		return strings.Join(all, ", "), page.Next
	}
	for deadline := time.Now().Add(30 * time.Second); ; {
		if all, _ := list(map[string]any{"location": "cellar", "probe": "s*"}); strings.Count(all, ",") == 1 || time.Now().After(deadline) {
			break
		}
	}
	for _, x := range []struct {
		told map[string]any
		want string
	}{
		{
			nil, "plugs cellar lamp offline, plugs cellar plug online, sensors attic fan silent, sensors " +
				"attic lamp silent, sensors cellar Heater heard, sensors cellar lamp heard",
		},
		{map[string]any{"silent": true}, "plugs cellar lamp offline, sensors attic fan silent, sensors attic lamp silent"},
		{map[string]any{"match": "heat"}, "sensors cellar Heater heard"},
		{map[string]any{"match": "lamp", "probe": "sens*", "location": "cellar"}, "sensors cellar lamp heard"},
		{map[string]any{"probe": "none"}, ""},
	} {
		if got, next := list(x.told); got != x.want || next != "" {
			t.Errorf("%v: got %q and the cursor %q, want %q", x.told, got, next, x.want)
		}
	}
	late := must[LateDevices](w, "late-devices", nil)
	if late.Devices != 4 || late.Silent != 1 || len(late.Latest) != 4 || late.Latest[0].Device != "lamp" ||
		late.Latest[0].Topic != "tele/lamp/LWT" || late.Spread != nil {
		t.Errorf("late devices are %+v", late)
	}
	late = must[LateDevices](w, "late-devices", map[string]any{"probe": "sensors", "limit": 1})
	if late.Devices != 2 || late.Silent != 0 || len(late.Latest) != 1 || late.Spread[0] != 2 {
		t.Errorf("the spread of two devices is %+v", late)
	}
	var pages []string
	for cursor := ""; ; {
		got, next := list(map[string]any{"limit": 2, "cursor": cursor})
		pages = append(pages, got)
		cursor = next
		if next == "" {
			break
		}
	}
	if got := strings.Join(pages, "; "); got != "plugs cellar lamp offline, plugs cellar plug online; "+
		"sensors attic fan silent, sensors attic lamp silent; sensors cellar Heater heard, sensors cellar lamp heard" {
		t.Errorf("the pages are %s", got)
	}
	for _, told := range []map[string]any{{"cursor": "x"}, {"limit": 0}, {"limit": 1001}} {
		if _, err := call[api.Page[DeviceInfo]](w, "devices", told); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", told, err)
		}
	}
	must[ForgottenDevice](w, "forget-device", map[string]any{"probe": "plugs", "device": "lamp"})
	if got := must[api.Page[DeviceInfo]](w, "devices", map[string]any{"probe": "plugs"}).Items; got[0].State != track.DeviceLeft {
		t.Errorf("after forget-device the devices are %+v", got)
	}
	if r, err := m.Now(t.Context(), "plugs"); err != nil || r.Class != probe.OK || r.Message != "gone: lamp" {
		t.Errorf("after forget-device a run gives %+v, %v", r, err)
	}
	if stored, _ := filepath.Glob(filepath.Join(w.monitor.Results.Dir(), "devices", "*")); len(stored) != 1 {
		t.Errorf("forget-device has stored %v, want one file", stored)
	}
}
