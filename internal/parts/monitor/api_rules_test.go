package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/watch"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/wait"
	"github.com/myelin-mqtt/myelin/web"
)

// fixedStore is a monitor.Store whose probes never change.
type fixedStore struct {
	probes []monitor.StoredProbe
	broker monitor.Broker
}

func (s fixedStore) Stored() monitor.Stored                      { return monitor.Stored{Probes: s.probes} }
func (s fixedStore) Broker() monitor.Broker                      { return s.broker }
func (fixedStore) Changed() <-chan struct{}                      { return nil }
func (fixedStore) Check(context.Context, monitor.OwnProbe) error { return nil }

// monitorOf runs a monitor with the lines of a file and with stored probes at a broker. Each watched device is offline.
func monitorOf(t *testing.T, node inprocess.Node, file string, probes ...monitor.StoredProbe) Monitoring {
	t.Helper()
	own := monitor.Broker{
		Target:   "tcp://127.0.0.1:1",
		Net:      &dial.Options{Dial: node.Pipes.Dial},
		Sight:    func(context.Context, string, time.Duration) (watch.Sighting, error) { return watch.Sighting{}, nil },
		DeviceAt: func(_ context.Context, m *probe.Match) (id, label string) { return "zigbee:" + m.Device, "" },
	}
	o := monitor.Options{Store: fixedStore{probes, own}}
	c, err := monitor.Read(filepath.Join(t.TempDir(), "monitor.yaml"), []byte("data: monitor\n"+file), o)
	if err != nil {
		t.Fatal(err)
	}
	s, err := monitor.Open(c, "test", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	stop := background.Start(context.Background(), func(ctx context.Context) { _ = s.Monitor.Run(ctx) })
	t.Cleanup(func() {
		stop()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return Monitoring{Monitor: s.Monitor, Results: s.Results, Alerts: s.Alerts, Service: s}
}

// devicesInJSON returns what the JSON of some items says about their devices, by probe.
func devicesInJSON(t *testing.T, items any) map[string]string {
	t.Helper()
	var read []struct {
		Probe    string
		DeviceID string `json:"device_id"`
		Matching int
		Matches  []struct {
			DeviceID     string `json:"device_id"`
			Topic, Words string
		}
	}
	text, err := json.Marshal(items)
	if err := errors.Join(err, json.Unmarshal(text, &read)); err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, x := range read {
		all[x.Probe] = fmt.Sprintf("%q %d %v", x.DeviceID, x.Matching, x.Matches)
	}
	return all
}

func TestAlertsAndProblemsNameTheirDevices(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		node, _ := inprocess.Piped(t, broker.Options{SysInterval: -1})
		m := monitorOf(t, node, "",
			monitor.StoredProbe{Name: "device plug", Kind: "online", Device: "plug", Interval: 10 * time.Second},
			monitor.StoredProbe{Name: "leaks", Kind: probe.KindValue, Subscribe: "z/+", Field: []string{"water_leak"}, Is: "true"},
			monitor.StoredProbe{Name: "warm", Kind: probe.KindValue, Subscribe: "z/+", Field: []string{"t"}, Above: new(8.0)},
		)
		for _, x := range [][2]string{{"z/attic", `{"t":9}`}, {"z/cellar", `{"t":10,"water_leak":true}`}} {
			time.Sleep(time.Second)
			if err := node.Publish(t.Context(), broker.Message{Topic: x[0], Payload: []byte(x[1])}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		want := map[string]string{
			"device plug": `"user:plug" 0 []`,
			"leaks":       `"zigbee:cellar" 1 [{zigbee:cellar z/cellar water_leak is true}]`,
			"warm":        `"" 2 [{zigbee:cellar z/cellar t is 10, above 8} {zigbee:attic z/attic t is 9, above 8}]`,
		}
		firing, err := alerts(t.Context(), m, nil)
		if got := devicesInJSON(t, firing.Items); err != nil || !maps.Equal(got, want) {
			t.Errorf("alerts: got %q, want %q: %v", got, want, err)
		}
		open, err := problems(t.Context(), m, nil)
		if got := devicesInJSON(t, open.Items); err != nil || !maps.Equal(got, want) {
			t.Errorf("problems: got %q, want %q: %v", got, want, err)
		}
	})
}

func TestThePublicStatusDatesTheAlarmOfARule(t *testing.T) {
	began := time.Now().Truncate(time.Second)
	b, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	file := "probes: [{name: warm, kind: value, target: '" + url + "', subscribe: fridge, field: t, above: 8, public: Fridge}]"
	m := monitorOf(t, inprocess.Node{}, file)
	wait.Until(t, "the alarm", func() bool {
		if err := b.Publish(t.Context(), broker.Message{Topic: "fridge", Payload: []byte(`{"t":9}`)}); err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(m.Monitor.Rules(), func(r monitor.RuleState) bool { return len(r.Matches) > 0 })
	})
	a := &API{Running: func() *Monitoring { return &m }}
	s := api.New(api.Options{Logger: slog.New(slog.DiscardHandler)}, a.Extend)
	defer s.Close()
	page, err := a.publicStatus(t.Context(), s, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if got := page.Groups[0].Services[0]; got.State != web.StatusFails || got.Since.Before(began) {
		t.Errorf("got %s since %v, want a failure since %v or later", got.State, got.Since, began)
	}
}
