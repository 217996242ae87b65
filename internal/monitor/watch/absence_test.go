package watch

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestAbsenceOfOneDeviceIsASentence(t *testing.T) {
	var d device
	check := func(away time.Duration, want string) {
		t.Helper()
		if got := d.absenceSentence("hass", "offline", time.UnixMilli(d.Away).Add(away)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	check(time.Second, "hass has been offline for 1 second")
	check(200*time.Second, "hass has been offline for 3 minutes")
	check(25*time.Hour, "hass has been offline for 25 hours")
	d.Longer = true
	check(0, "hass has been offline for an unknown time")
	check(80*time.Hour, "hass has been offline for more than 3 days")
	d.Unheard = true
	check(time.Hour, "hass has never been heard")
}

func TestEstimateAfterACrashEndsNoAbsence(t *testing.T) {
	start := time.Now()
	p := compile(t, probe.Check{Kind: "online", Target: "mqtt://localhost", Subscribe: "+"})
	d := p.watched("plug", start)
	d.Away = start.Add(-time.Minute).UnixMilli()
	d.Listened = -time.Minute
	x := Sighting{Alive: true, Since: start.Truncate(time.Second).Add(time.Second), BrokerStart: start}
	p.noteSighting("plug", d, &x, start.Add(5*time.Second))
	if d.Listened != -time.Minute {
		t.Errorf("the absence counts from %v, want it to go on", d.Listened)
	}
}
