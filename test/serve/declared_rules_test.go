package serve

import (
	"testing"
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
