package devices

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestAValueBelongsToTheUserThatItsTopicNames(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.setUser("cold", false)
		h.setUser("freezer-20", false)
		h.clients["gateway"] = h.logIn("gateway", "")
		h.clients["cold"] = h.logInAs("cold", "app", "")
		h.send("gateway", "cold/freezer-20/reading", `{"water_leak":true}`)
		h.send("gateway", "cold/freezer-21/reading", `{"water_leak":true}`)
		h.send("gateway", "site/cold/reading", `{"temp":-4}`)
		h.pass(1)
		for _, x := range []struct{ name, topic, want string }{
			{"freezer-20", "cold/freezer-20/reading", "user:freezer-20"},
			{"freezer-21", "cold/freezer-21/reading", "user:hub"},
			{"cold", "site/cold/reading", "user:cold"},
			{"cold/freezer-20/reading", "cold/freezer-20/reading", "user:freezer-20"},
			{"cold/freezer-21/reading", "cold/freezer-21/reading", "user:hub"},
		} {
			if got, _ := h.api.identify(h.t.Context(), h.server, &probe.Match{Device: x.name, Topic: x.topic}); got != x.want {
				h.t.Errorf("%s on %s: got %q, want %q", x.name, x.topic, got, x.want)
			}
		}
		r := h.roster()
		wanted := map[string]judge.Attention{"user:freezer-20": judge.Alarmed, "user:hub": judge.Alarmed, "user:cold": judge.Fine}
		for id, want := range wanted {
			if got := r.all[r.watchedAs(id)].attention; got != want {
				h.t.Errorf("%s: got the attention %q, want %q", id, got, want)
			}
		}
		removal := h.api.planRemoval(h.server.Broker(), r, &r.all[r.watchedAs("user:freezer-20")])
		if !removal.Topics["cold/freezer-20/reading"] || removal.Topics["cold/freezer-21/reading"] {
			h.t.Errorf("removing the freezer covers %v, want only its own reading", removal.Topics)
		}
	})
}

func TestAnAlarmEndsAfterItsOffDelay(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "attic")
		h.send("zwave", "homeassistant/binary_sensor/hall/config", `{"device_class": "smoke", "state_topic": "zwave/hall/smoke",
			"off_delay": 90, "device": {"identifiers": ["hall"], "name": "hall"}}`)
		h.roster()
		for range 2 {
			h.send("zwave", "zwave/hall/smoke", "ON")
			h.pass(1)
			r := h.roster()
			if len(r.findings) != 1 || r.at.Sub(r.findings[0].Since).Seconds() > 90 {
				h.t.Errorf("got %+v at %v, want one alarm that began a minute ago", r.findings, r.at)
			}
			h.pass(1)
			h.expectCauses("after the delay", "[]")
			r = h.roster()
			if got := h.api.currentValues(r, r.find("hall", true)); len(got) != 1 || got[0].Value != "off" || got[0].Alarm {
				h.t.Errorf("got %+v, want one value that is off", got)
			}
		}
	})
}
