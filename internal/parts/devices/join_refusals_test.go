package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

func TestWhichRefusalsALoginOfTheSameUserEnds(t *testing.T) {
	for name, x := range map[string]struct {
		attempts map[string]uint64 // by client identifier
		want     int
	}{
		"another client":       {map[string]uint64{"backup": 4}, 1},
		"another client, once": {map[string]uint64{"backup": 1}, 1},
		"the same client":      {map[string]uint64{"weather": 4}, 0},
		"changing identifiers": {map[string]uint64{"a": 1, "b": 1, "c": 1}, 0},
		"no identifier":        {map[string]uint64{"": 4}, 0},
		"both sorts":           {map[string]uint64{"a": 1, "b": 1, "backup": 2}, 1},
	} {
		for _, state := range []judge.State{judge.Online, judge.Offline} {
			r := &roster{at: time.Now(), users: map[string]int32{"home": 0}}
			c := snapshot.Client{ID: "weather", User: "home", Connected: state == judge.Online, Since: r.at.Unix()}
			r.add(entry{Client: c, reported: status{state: state, since: c.Since, lastSeen: c.Since}})
			var refusals []judge.Finding
			for id, n := range x.attempts {
				f := judge.Finding{Trouble: judge.IsRefused, ClientID: id, User: "home", Count: n, Last: r.at.Add(-time.Minute)}
				refusals = append(refusals, f)
			}
			r.addRefusals(refusals, nil)
			r.all[0].applyVerdict(r.at)
			r.listFindings()
			if len(r.findings) != x.want || r.all[0].state != state {
				t.Errorf("%s: got %d findings and the state %v, want %d and %v", name, len(r.findings), r.all[0].state, x.want, state)
			}
		}
	}
}

func TestWhichFailedHandshakesALoginEnds(t *testing.T) {
	for name, x := range map[string]struct {
		kind    cause.Kind
		clients []string
		login   time.Duration // after the failure
		want    int
	}{
		"the only client":  {cause.UnknownAuthority, []string{"192.0.2.1:2", "192.0.2.2:2"}, time.Second, 0},
		"an earlier login": {cause.UnknownAuthority, []string{"192.0.2.1:2"}, -time.Second, 1},
		"two clients":      {cause.UnknownAuthority, []string{"192.0.2.1:2", "192.0.2.1:3"}, time.Second, 1},
		"another host":     {cause.UnknownAuthority, []string{"192.0.2.2:2"}, time.Second, 1},
		"no handshake":     {cause.BadLogin, []string{"192.0.2.1:2"}, time.Second, 1},
	} {
		r := &roster{at: time.Now()}
		r.strangers = []judge.Finding{{Address: "192.0.2.1:1", Cause: cause.Cause{Kind: x.kind}, Last: r.at}}
		for _, address := range x.clients {
			r.add(entry{Client: snapshot.Client{ID: address, Address: address}})
		}
		r.endFailedHandshakes(func(string) judge.Holder { return judge.Holder{Admitted: r.at.Add(x.login)} })
		if len(r.strangers) != x.want {
			t.Errorf("%s: got %d findings, want %d", name, len(r.strangers), x.want)
		}
	}
}
