package watch

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestAWatchOnANodeThatLacksAValue(t *testing.T) {
	lacking := []string{"status"}
	online := Sighting{Present: true, Availability: &Availability{Source: "status"}}
	offline := Sighting{Availability: &Availability{Source: "status"}}
	unknown := Sighting{OnlySilent: true, Availability: &Availability{Lacking: lacking}}
	repeated := Sighting{OnlySilent: true, Alive: true, Availability: unknown.Availability}
	bridgeOnline := Sighting{Present: true, Availability: &Availability{"bridge", lacking}}
	bridgeOffline := Sighting{Availability: bridgeOnline.Availability}
	silent := Sighting{OnlySilent: true, Availability: new(Availability)}
	cutOff := Sighting{OnlySilent: true}
	for name, c := range map[string]struct {
		sightings []Sighting // the monitor moves after the first
		want      string     // ! for an alert
	}{
		"online stays":                   {[]Sighting{online, unknown, cutOff, unknown, offline}, "..!.!"},
		"offline stays":                  {[]Sighting{offline, repeated, bridgeOffline, bridgeOnline, online}, "!!!!."},
		"another source says offline":    {[]Sighting{online, bridgeOffline, bridgeOnline}, ".!."},
		"availability was never sent":    {[]Sighting{repeated, unknown, repeated}, ".!."},
		"availability was cleared":       {[]Sighting{online, online, unknown}, "..!"},
		"availability is not declared":   {[]Sighting{online, silent}, ".!"},
		"a silent device stays reported": {[]Sighting{silent, silent}, "!!"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var file bytes.Buffer
			got := watchOnNewNode(t, &file, c.sightings[:1])
			got += watchOnNewNode(t, &file, c.sightings[1:])
			if got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}

// watchOnNewNode starts a watch from its file, and shows it each sighting for longer than its limit.
func watchOnNewNode(t *testing.T, file *bytes.Buffer, sightings []Sighting) (alerts string) {
	var x Sighting
	started := time.Now()
	sight := func(context.Context) (Sighting, error) {
		x.BrokerStart = started
		if x.Alive {
			x.Since = time.Now()
		}
		return x, nil
	}
	c := probe.Check{Name: "door", Kind: "online", Target: "tcp://localhost", Silent: time.Hour}
	p := compileWith(t, c, probe.Options{}, Options{OneDevice: "door", Sight: sight})
	if file.Len() > 0 {
		if err := p.ReadDevices(file); err != nil {
			t.Fatal(err)
		}
	}
	for _, x = range sightings {
		p.probe.Run(t.Context(), probe.Occasion{})
		time.Sleep(2 * time.Hour)
		alerts += map[bool]string{true: ".", false: "!"}[p.probe.Run(t.Context(), probe.Occasion{}).Class == probe.OK]
	}
	if err := p.AppendDevices(file); err != nil {
		t.Fatal(err)
	}
	return alerts
}
