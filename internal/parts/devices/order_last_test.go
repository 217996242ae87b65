package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

func TestDormantDevicesComeLast(t *testing.T) {
	r := fleet(0)
	gateway := r.add(entry{name: "radio", source: fromClient, state: judge.Online})
	r.add(entry{name: "tv", source: fromClient, state: judge.Online})
	for name, change := range map[string]func(*entry){
		"a-car":     func(*entry) {},
		"a-cut-off": func(e *entry) { e.state = judge.Unknown },
		"available": func(e *entry) { e.details.hasAvailability = true },
		"detector":  func(e *entry) { e.ensureDeclared().hasDetector = true },
		"recent":    func(e *entry) { e.reported.lastSeen = r.at.Unix() },
		"ruled":     func(*entry) {},
		"watched":   func(e *entry) { e.probe = new(watcher) },
	} {
		e := entry{name: name, source: fromDeclaration, state: judge.Heard, details: new(details)}
		e.reported.lastSeen = r.at.Add(-day).Unix()
		change(&e)
		r.adopt(gateway, r.add(e))
	}
	var rule monitor.StoredProbe
	rule.Device = "declared:ruled"
	r.setTiers(time.Hour, []monitor.StoredProbe{rule})
	list := r.mustList(t, listIn{Limit: 50, Sort: "problems"}, true)
	if got, want := namesOf(list), "radio available detector recent++ tv a-car a-cut-off"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if list.Counts.All != 9 || list.Dormant != (DeviceCounts{All: 2, Online: 1, Offline: 1, Heard: 1}) || list.Roles[0].All != 7 {
		t.Errorf("got %v, dormant %v and roles %v; want 9, 2 and 7 devices", list.Counts, list.Dormant, list.Roles)
	}
}

func TestManyOfflineClientsOfOneUserComeLast(t *testing.T) {
	r := fleet(0)
	users := map[string]string{"a1": "app", "a2": "app", "a3": "app", "p1": "plugs", "p2": "plugs", "x": "", "y": "", "z": ""}
	for id, user := range users {
		r.add(entry{Client: snapshot.Client{ID: id, User: user}, name: id, source: fromClient, state: judge.Offline})
	}
	r.add(entry{Client: snapshot.Client{User: "app", Connected: true}, name: "a4", source: fromClient, state: judge.Online})
	r.add(entry{Client: snapshot.Client{User: "app"}, name: "lossy", source: fromClient, state: judge.Offline, attention: judge.Alerted})
	r.setTiers(0, nil)
	r.summaries[0] = func() summary { return summary{} }
	if got, want := namesOf(r.mustList(t, listIn{Limit: 50, Sort: "problems"}, false)), "lossy p1 p2 x y z a4 a1 a2 a3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
