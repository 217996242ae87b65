package probe

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHazardOfAMatch(t *testing.T) {
	for _, c := range []struct {
		rule Check
		seen observation
		want string
	}{
		{Check{Field: []string{"*"}, Is: IsAlarm}, observation{Field: "water_leak", Bad: "true"}, "a leak"},
		{Check{Field: []string{"*"}, Is: IsAlarm}, observation{Field: "smoke"}, "smoke"}, // the payload is hidden
		{Check{Field: []string{"smoke"}, Is: "true"}, observation{Field: "smoke"}, "smoke"},
		{Check{Field: []string{"smoke"}, Is: "false"}, observation{Field: "smoke", Bad: "false"}, ""},
		{Check{Field: []string{"smoke"}, Silent: leastHold}, observation{Field: "smoke"}, ""},
		{Check{Field: []string{"gas"}, Is: "1"}, observation{Field: "gas", Bad: "1"}, ""}, // a meter
	} {
		p := &Probe{Check: c.rule}
		if m := p.matchOf(&device{Value: &c.seen}); m.Hazard() != c.want {
			t.Errorf("%s: got the hazard %q, want %q", m.Words, m.Hazard(), c.want)
		}
	}
}

func TestOnlyAGoodValueIsARecovery(t *testing.T) {
	smoke := Check{Subscribe: "z/#", Field: []string{"smoke"}, Is: "true"}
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
			r := b.start(Occasion{})
			if err := r.checkValues(&b.listener.table, time.Now()); err != nil {
				t.Fatal(err)
			}
			if ended := r.Result.Finding.Ended; len(ended) != 1 || ended[0].Recovered() != want {
				t.Errorf("%s: got the ended matches %v, want one for which Recovered is %v", message, ended, want)
			}
		})
	}
}
