package watch

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
)

func TestWrongSettings(t *testing.T) {
	for want, c := range map[string]probe.Check{
		"silent: the kind silence requires the maximum time": {Kind: "silence"},
		"subscribe: the kind online requires the topic":      {Kind: "online"},
		"offline: text ==: ":                                 {Kind: "online", Subscribe: "a", Offline: "text =="},
		"offline: requires the kind online":                  {Kind: "silence", Silent: time.Minute, Offline: "true"},
		`subscribe: "a/#/+": `:                               {Kind: "online", Subscribe: "a/#/+"},
		`subscribe: "a#/b": `:                                {Kind: "online", Subscribe: "a#/b"},
	} {
		c.Target = "mqtt://localhost"
		if _, err := probe.Compile(c, probe.Options{Stateful: new(Watcher)}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPhasesOfFailures(t *testing.T) {
	address := startBroker(t, broker.Options{})
	c := probe.Check{
		Kind: "silence", Target: address, Subscribe: "home/+", Silent: time.Millisecond, Listen: 10 * time.Millisecond,
		Devices: []string{"heater"},
	}
	check := func(class probe.Class, phase probe.Phase, message string) probe.Result {
		t.Helper()
		r := once(t, c)
		_, hasPhase := r.Took(phase)
		_, hasTotal := r.Took(probe.Total)
		if r.Class != class || r.Phase != phase || r.Message != message || hasPhase || hasTotal {
			t.Errorf("got %+v, want %v in %v without a duration: %s", r, class, phase, message)
		}
		return r
	}
	check(probe.FailTimeout, probe.Response, "1 of 1 devices silent for more than 1ms: heater")
	c.Target = faulty.Server(t, address, faulty.On(true, packet.SUBACK, func(_ *faulty.Wire, b []byte) [][]byte {
		b[len(b)-1] = byte(packet.NotAuthorized)
		return [][]byte{b}
	}))
	if r := check(probe.FailRefused, probe.Subscribe, "SUBACK: Not authorized (0x87)"); r.Code == nil || *r.Code != 0x87 {
		t.Errorf("got the code %v, want 0x87", r.Code)
	}
}
