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
