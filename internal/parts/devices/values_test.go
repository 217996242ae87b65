package devices

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestAReplacedSensorSortsBehindItsSuccessor(t *testing.T) {
	need.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		expect := func(when, want string) {
			t.Helper()
			r := h.roster()
			values := h.api.currentValues(r, &r.all[r.lookUp("client", "attic")])
			if got := strings.Join(each(values, func(s series.DeviceSeries) string { return s.Value }), " "); got != want {
				t.Errorf("%s: got the values %q, want %q", when, got, want)
			}
		}
		send := func(topic, payload string) {
			h.publish(h.connect("attic", ""), topic, payload, true)
			time.Sleep(10 * time.Second)
		}
		h.api.visits.Watch("attic")
		send("attic/a", `{"smoke":false,"temperature":21,"humidity":40,"battery_low":true}`)
		h.mustStore(watchIn{Device: "attic", Value: "humidity", Above: "30"})
		const successor = `{"smoke":"OFF","temperature":-19,"humidity":10,"battery_low":"OFF"}`
		time.Sleep(23 * time.Hour)
		send("attic/b", successor)
		expect("after 23 hours", "false OFF 21 -19 40 10 true OFF")
		time.Sleep(2 * time.Hour)
		send("attic/b", successor)
		expect("after 25 hours", "false OFF -19 21 40 10 true OFF")
	})
}
