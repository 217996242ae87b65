package serve

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestAClearedTextIsAValue(t *testing.T) {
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
	s.matches("Attic", "Smoke is on, which means smoke")
	s.probeSays("home: detectors", "the rule cannot read the template of Hall (Smoke)")
}

// probeSays runs a probe until its message ends with want.
func (s *site) probeSays(name, want string) {
	s.t.Helper()
	answers(s, "run-probe", values{"probe": name}, want, func(r probe.Result) string {
		if want != "" && strings.HasSuffix(r.Message, want) {
			return want
		}
		return r.Message
	})
}

func TestAMatchSaysWhichThermometer(t *testing.T) {
	s := startWithDevices(t, 1)
	defer s.stop()
	hub := s.declarer(0, "hub")
	s.send(hub, "devices/hub/attic", `{"temperature": 35}`, false)
	s.send(hub, "devices/hub/cellar", `{"temperature": 12}`, false)
	s.showsValue("hub", "attic temperature 35 with 1 pointscellar temperature 12 with 1 points")
	s.ctl("watch-device", values{"device": "hub", "value": "attic temperature", "above": "30", "interval": "1s"})
	s.matches("hub", "attic temperature is 35, above 30")

	s.declare(hub, "1", "Probe", `"p": "sensor", "name": "Air"`)
	s.declare(hub, "2", "Probe", `"p": "sensor", "name": "Air"`)
	s.send(hub, "devices/hub/Probe", "31", false)
	s.showsValue("Probe (2)", "Air 31 with 1 points")
	s.ctl("watch-device", values{"device": "Probe (2)", "value": "Air", "above": "30", "interval": "1s"})
	s.matches("Probe (2)", "Air (2) is 31, above 30")
}
