package rule

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

func TestHazardOfAMatch(t *testing.T) {
	for _, c := range []struct {
		rule probe.Check
		seen observation
		want string
	}{
		{probe.Check{Field: []string{"*"}, Is: IsAlarm}, observation{Field: "water_leak", Bad: "true"}, "a leak"},
		{probe.Check{Field: []string{"*"}, Is: IsAlarm}, observation{Field: "smoke"}, "smoke"}, // the payload is hidden
		{probe.Check{Field: []string{"smoke"}, Is: "true"}, observation{Field: "smoke"}, "smoke"},
		{probe.Check{Field: []string{"smoke"}, Is: "false"}, observation{Field: "smoke", Bad: "false"}, ""},
		{probe.Check{Field: []string{"smoke"}, Silent: leastHold}, observation{Field: "smoke"}, ""},
		{probe.Check{Field: []string{"gas"}, Is: "1"}, observation{Field: "gas", Bad: "1"}, ""}, // a meter
	} {
		p := &Rule{settings: (*settings)(&c.rule)}
		if m := p.matchOf(&entry{observation: c.seen}); m.Hazard() != c.want {
			t.Errorf("%s: got the hazard %q, want %q", m.Words, m.Hazard(), c.want)
		}
	}
}

func TestOnlyAGoodValueIsARecovery(t *testing.T) {
	smoke := probe.Check{Subscribe: "z/#", Field: []string{"smoke"}, Is: "true"}
	for message, want := range map[string]bool{
		`z/hall {"smoke":false}`: true,
		"z/hall":                 false, // clears the topic
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newRuleBench(t, smoke)
			b.play(smoke, `
				z/hall {"smoke":true}
				= hall: smoke is true
				`+message)
			time.Sleep(time.Hour)
			r := b.start()
			if err := r.checkValues(time.Now()); err != nil {
				t.Fatal(err)
			}
			if ended := r.result.Finding.Ended; len(ended) != 1 || ended[0].Reason.IsGood() != want {
				t.Errorf("%s: got the ended matches %v, want one with a recovery: %v", message, ended, want)
			}
		})
	}
}

// Hazard reads the words of badWords if the payload is hidden, so each detector is tried with and without its payload.
func TestHazardOfEachDetector(t *testing.T) {
	hazards := map[string]string{"water_leak": "a leak", "smoke": "smoke", "gas": "gas", "carbon_monoxide": "carbon monoxide"}
	for _, field := range reading.AlarmFields() {
		kind, _, _ := strings.Cut(field, "_alarm")
		if hazards[kind] == "" {
			t.Fatalf("the test lacks the hazard of %s", field)
		}
		checkDetector(t, reading.Quantity{Filter: "z/hall", Field: field}, "", hazards[kind])
	}
	for kind, hazard := range hazards {
		checkDetector(t, reading.Quantity{Filter: "z/hall/" + kind}, "", hazard)
		checkDetector(t, reading.Quantity{Filter: "z/hall", Field: reading.DeclaredField(kind, "hall")}, "Hall sensor", hazard)
	}
	checkDetector(t, reading.Quantity{Filter: "shellies/hall/sensor/flood"}, "", "a leak")
	checkDetector(t, reading.Quantity{Filter: "z/hall", Field: reading.DeclaredField("value", "hall")}, "Smoke", "")
	checkDetector(t, reading.Quantity{Filter: "z/hall", Field: "contact"}, "", "")
}

// checkDetector checks the hazard that each form of rule finds in a quantity, and that a good value is a recovery.
func checkDetector(t *testing.T, q reading.Quantity, title, hazard string) {
	t.Helper()
	for _, c := range []struct{ field, is, bad, good, want string }{
		{AnyField, IsAlarm, "true", "false", hazard},
		{AnyField, IsAlarm, "ON", "OFF", hazard},
		{q.Field, "true", "true", "false", hazard},
		{q.Field, "on", "ON", "OFF", hazard},
		{q.Field, "heavy", "heavy", "none", hazard},
		{q.Field, "false", "false", "true", ""},
		{q.Field, "off", "OFF", "ON", ""},
	} {
		if c.field == AnyField && hazard == "" { // the rule does not cover the quantity
			continue
		}
		for _, hidden := range []bool{false, true} {
			rule := probe.Check{Subscribe: q.Filter, Field: strings.Fields(c.field), Is: c.is}
			p := compile(t, rule, probe.Options{Discreet: hidden}, Options{})
			now := time.Now()
			p.Begin(now, tableFilter, nil)
			hear := func(text string) {
				p.noteValue(&reading.Reading{Quantity: q, Topic: q.Filter, Title: title, Text: text}, now, false)
			}
			check := func(when string, all []probe.Match, recovered bool) {
				name := fmt.Sprintf("%v, is %s, hidden %t, %s", q, c.is, hidden, when)
				if len(all) != 1 || (all[0].Value == "") != hidden {
					t.Fatalf("%s: got the matches %+v, want one", name, all)
				}
				if m := all[0]; m.Reason.IsGood() != recovered || (!recovered && m.Hazard() != c.want) {
					t.Errorf("%s: %q has the hazard %q and a recovery %t, want %q and %t",
						name, m.Words, m.Hazard(), m.Reason.IsGood(), c.want, recovered)
				}
			}
			run := &run{Rule: p}
			hear(c.bad)
			run.checkValue(p.All[keyOf(q)], now)
			check("bad", p.Finding(probe.MaxListed).Matches, false)
			hear(c.good)
			check("just good", p.Finding(probe.MaxListed).Matches, false)
			run.checkValue(p.All[keyOf(q)], now.Add(leastHold))
			check("ended", p.Ended(), true)
		}
	}
}

func TestAMoistureSensorIsWetAndNoLeak(t *testing.T) {
	p := &Rule{settings: &settings{Field: []string{AnyField}, Is: IsAlarm}}
	o := &entry{observation: observation{Device: "garden", Field: reading.DeclaredField("water_leak", "rain"), Title: "Rain", Bad: "on"}}
	m := p.matchOf(o)
	m.Key = o.Field
	m.Evidence.Class = "water_leak"
	if got, want := m.Words+"; "+m.Readable(), "Rain is wet; Water detected (Rain)"; got != want || m.Hazard() != reading.Leak {
		t.Errorf("got %q with the hazard %q, want %q with that of a leak", got, m.Hazard(), want)
	}
}
