package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestAClearedTextIsAValue(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Pump", `"p": "sensor", "name": "Error", "val_tpl": "{{ value_json.error }}"`)
	s.send(hub, "devices/hub/Pump", `{"error": "dry"}`, false)
	s.showsValue("hub", "Error dry with 0 points")
	s.ctl("watch-device", values{"device": "hub", "value": "Error", "is": "dry", "interval": "1s"})
	s.matches("hub", "Error is dry")
	s.send(hub, "devices/hub/Pump", `{"error": ""}`, false)
	s.showsValue("hub", "Error (empty) with 0 points")
	s.matches("hub", "Error has been dry")
}

func TestTheRuleForAllDetectorsNamesThoseItCannotRead(t *testing.T) {
	t.Parallel()
	const unread = `"p": "binary_sensor", "dev_cla": "smoke", "val_tpl": "{{ states('input.x') }}"`
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(s.declarer(0, "stranger"), "0", "Foreign", unread)
	s.declare(hub, "1", "Hall", unread)
	s.declare(hub, "2", "Guessed", unread)
	s.declare(hub, "3", "Attic", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.send(hub, "devices/hub/Guessed", `{"smoke": false}`, false)
	s.send(hub, "devices/hub/Attic", "ON", false)
	s.ctl("watch-device", values{"all": "detectors", "interval": "1s"})
	s.matches("Attic", "Smoke detected")
	s.probeSays("home: detectors", "the rule cannot read the template of Hall (Smoke)")
	s.at(0).shows("problems", nil, "; the rule cannot read") // after the smoke
}

// probeSays runs a probe until its message ends with want.
func (s *site) probeSays(name, want string) {
	s.t.Helper()
	answers(s, "run-probe", values{"probe": name}, want, func(r monitorpart.RunInfo) string {
		if want != "" && strings.HasSuffix(r.Message, want) {
			return want
		}
		return r.Message
	})
}

func TestAMatchSaysWhichThermometer(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.send(hub, "devices/hub/attic", `{"temperature": 35}`, false)
	s.send(hub, "devices/hub/cellar", `{"temperature": 12}`, false)
	s.showsValue("hub", "attic temperature 35 with 1 pointscellar temperature 12 with 1 points")
	s.ctl("watch-device", values{"device": "hub", "value": "attic temperature", "above": "30", "interval": "1s"})
	s.matches("hub", "Attic temperature is 35, above 30")

	s.declare(hub, "1", "Probe", `"p": "sensor", "name": "Air"`)
	s.declare(hub, "2", "Probe", `"p": "sensor", "name": "Air"`)
	s.send(hub, "devices/hub/Probe", "31", false)
	s.showsValue("Probe (2)", "Air 31 with 1 points")
	s.ctl("watch-device", values{"device": "Probe (2)", "value": "Air", "above": "30", "interval": "1s"})
	s.matches("Probe (2)", "Air (2) is 31, above 30")
}

func TestLostValuesNeitherRaiseNorResolveAlerts(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const smoke = "Hall: Smoke is on, which means smoke"
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.declare(hub, "1", "Hall", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.declare(hub, "2", "Attic", `"p": "binary_sensor", "dev_cla": "smoke"`)
	s.send(hub, "devices/hub/Hall", "OFF", true)
	s.send(hub, "devices/hub/Hall", "ON", false)
	s.send(hub, "devices/hub/Hall/status", "offline", false)
	s.send(hub, "devices/hub/Attic/status", "online", false)
	s.send(hub, "devices/hub/Attic", "ON", true)
	s.send(hub, "devices/hub/Attic", "OFF", false)
	s.showsValue("Attic", "Smoke off with 0 points")
	s.ctl("watch-device", values{"all": "detectors", "interval": "1s"})
	for _, name := range []string{"Attic", "Hall"} {
		s.ctl("watch-device", values{"device": name, "silent": "1s", "interval": "1s"})
	}
	s.probeSays("home: detectors", smoke)
	s.probeSays("device declared:hub/Hall", "its gateway says that it is offline")
	s.probeSays("device declared:hub/Attic", "")

	matching := func(r monitorpart.RunInfo) string { return r.Message }
	s.loseHistory()
	s.probeSays("device declared:hub/Hall", "its availability is unknown on this node")
	s.probeSays("device declared:hub/Attic", "")
	answers(s, "run-probe", values{"probe": "home: detectors"}, smoke, matching)
	s.restartWithout("declarations.jsonl", "history")
	answers(s, "run-probe", values{"probe": "home: detectors"}, smoke, matching)
}

// restartWithout restarts a single node without some of its files, and connects the user hub.
func (s *site) restartWithout(names ...string) *client.Client {
	s.stop()
	for _, name := range names {
		if err := os.RemoveAll(filepath.Join(s.dataOf(0), name)); err != nil {
			s.t.Fatal(err)
		}
	}
	s.start()
	return s.dial(0, "hub", client.Options{ClientID: "hub"})
}

// loseHistory deletes the history until its queue no longer brings back the messages of Hall and Attic.
func (s *site) loseHistory() {
	for round := range 10 {
		hub := s.restartWithout("history")
		last := fmt.Sprint("devices/hub/round", round)
		for range 40 { // messages leave the queue only when the history writes them to a file
			s.send(hub, "devices/hub/padding", strings.Repeat("x", 100<<10), false)
		}
		s.send(hub, last, "1", false)
		var topics string
		answers(s, "message-topics", values{"filter": "devices/#"}, "true", func(answer values) string {
			topics = fmt.Sprint(answer)
			return fmt.Sprint(strings.Contains(topics, last))
		})
		if !strings.Contains(topics, "Hall") && !strings.Contains(topics, "Attic") {
			return
		}
	}
	s.t.Fatal("the old messages return after each restart")
}
