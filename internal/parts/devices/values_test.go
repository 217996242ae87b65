package devices

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyRegularValuesHaveAPeriod(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		ages []int // in seconds
		want time.Duration
	}{
		"a sensor with one outage": {[]int{10, 310, 610, 910, 1210, 2110, 2410, 2710}, 5 * time.Minute},
		"a door":                   {[]int{10, 700, 1900, 2700, 4800, 5400, 7000, 8000}, 0},
		"a new sensor":             {[]int{10, 310}, 0},
	} {
		var updates []time.Time
		for _, age := range c.ages {
			updates = append(updates, now.Add(-time.Duration(age)*time.Second))
		}
		if got := regularPeriod(updates, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAReplacedSensorSortsBehindItsSuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		expect := func(when, want string) {
			t.Helper()
			r := h.roster()
			values := h.api.currentValues(r, &r.all[r.lookUp("client", "attic")])
			if got := strings.Join(each(values, func(s DeviceSeries) string { return s.Value }), " "); got != want {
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
