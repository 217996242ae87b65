package devices

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
)

// fleet returns devices of which every tenth is in the north, and went offline an hour ago. Some others left before.
func fleet(n int) *roster {
	r := &roster{at: time.Now()}
	profile := &identity.Profile{Roles: []string{"meter"}}
	for i := range int64(n) {
		name := fmt.Sprintf("Meter-%04d", i)
		site := identity.Attribute{Name: "site", Value: fmt.Sprint(i % 7)}
		e := entry{Client: snapshot.Client{ID: name, Waiting: int(i % 5)}, name: name, state: judge.Online}
		if i%10 == 0 {
			site.Value = "north"
			e.state = judge.Offline
			e.stateSince = r.at.Unix() - 3600 + i%90
			e.cause = "keep alive timeout"
		} else if i%99 == 0 {
			e.state = judge.Offline
			e.stateSince = r.at.Unix() - 7200 - i*20
		}
		e.user = &identity.User{Name: name, Profile: profile, Attributes: []identity.Attribute{site}}
		r.add(e)
	}
	for i := range r.summaries {
		r.summaries[i] = sync.OnceValue(func() summary { return r.summarize(i == 1) })
	}
	return r
}

func (r *roster) mustList(t *testing.T, in listIn, admin bool) DeviceList {
	t.Helper()
	if in.Show == "" {
		in.Show = "all"
	}
	list, _, err := r.sharedList(&in, admin)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestAnOutageIsFoundWithoutAnAlert(t *testing.T) {
	r := fleet(3000)
	for match, want := range map[string]int{"site=north": 300, "site=nor": 0, "NOR": 300, "meter": 3000} {
		if got := r.mustList(t, listIn{Limit: 1, Match: match}, true).Total; got != want {
			t.Errorf("%d devices match %s, want %d", got, match, want)
		}
	}
	list := r.mustList(t, listIn{Limit: 50}, true)
	x := list.Outage
	if x == nil || fmt.Sprint(x.Count, x.Cause, x.Role, x.Traits) != "300keep alive timeoutmeter[{attribute site=north 100 0}]" {
		t.Fatalf("the outage is %+v", x)
	}
	those := r.mustList(t, listIn{Limit: 1, From: x.From.Format(time.RFC3339), To: x.To.Format(time.RFC3339)}, true)
	if those.Total != 300 || list.Counts != (DeviceCounts{3000, 0, 2673, 327, 0}) {
		t.Errorf("%d devices left at that time; the counts are %v", those.Total, list.Counts)
	}
	if x := r.mustList(t, listIn{Limit: 1}, false).Outage; x.Role != "" || x.Traits != nil {
		t.Errorf("a reader gets %+v", x)
	}
}

func TestBrokenConnectionsCountFirst(t *testing.T) {
	r := fleet(300)
	for i := range r.all {
		if e := &r.all[i]; e.state == judge.Online {
			e.state = judge.Offline
			e.stateSince = r.at.Unix() - 3600
			e.cause = "disconnected"
		}
	}
	if x := r.summary(true).Outage; x == nil || x.Count != 30 {
		t.Errorf("got %+v, want an outage of 30 devices", x)
	}
}

func TestTheTimesOfAnOutageLeaveOutThoseThatSaidGoodbye(t *testing.T) {
	x := fleet(300).summary(true).Outage
	r := fleet(300)
	for i := range r.all {
		if e := &r.all[i]; e.state == judge.Online {
			e.state = judge.Offline
			e.stateSince = x.From.Unix() + 1
			e.cause = "disconnected"
		}
	}
	x = r.summary(true).Outage
	total := func(from time.Time) int {
		return r.mustList(t, listIn{Limit: 1, From: from.Format(time.RFC3339), To: x.To.Format(time.RFC3339)}, true).Total
	}
	if exact, wider := total(x.From), total(x.From.Add(-time.Second)); exact != x.Count || wider <= x.Count {
		t.Errorf("the outage has %d devices, its times list %d, and a longer period %d", x.Count, exact, wider)
	}
}

func TestDevicesThatSleepAreNoOutage(t *testing.T) {
	r := fleet(600)
	for i := range r.all {
		r.all[i].state = judge.Offline
		r.all[i].stateSince = r.at.Unix() - int64(3*i)
	}
	if x := r.summary(true).Outage; x != nil {
		t.Errorf("got %+v, want no outage", x)
	}
}

// Twenty sensors that wake each minute have all left within the last minute.
func TestShortVisitsAreNoOutage(t *testing.T) {
	for connected, wantOutage := range map[time.Duration]bool{time.Second: false, time.Hour: true} {
		r := &roster{at: time.Now(), users: map[string]int32{}}
		j := clientJoin{roster: r, several: map[string][]int32{}, visits: map[int32]*visits.Visit{}}
		for i := range 20 {
			left := r.at.Add(time.Duration(-3*i) * time.Second)
			j.addVisit(&visits.Visit{
				Client: fmt.Sprint("sensor", i), Began: left.Add(-connected).UnixMilli(), Ended: left.UnixMilli(),
				Cause: "disconnected", Steady: true,
			})
		}
		r.applyVerdicts()
		if got := r.summarize(true).Outage; (got != nil) != wantOutage {
			t.Errorf("after connections of %v the outage is %+v, want one: %t", connected, got, wantOutage)
		}
	}
}

func TestTheTimesOfAnOrderlyOutageLeaveOutThoseThatSleep(t *testing.T) {
	r := fleet(40)
	for i := range r.all {
		e := &r.all[i]
		e.state = judge.Offline
		e.stateSince = r.at.Unix() - 3600
		e.cause = "disconnected"
		e.sleeps = i < 15
	}
	x := r.summary(true).Outage
	listed := r.mustList(t, listIn{Limit: 1, From: x.From.Format(time.RFC3339), To: x.To.Format(time.RFC3339)}, true).Total
	if x.Count != 25 || listed != 25 {
		t.Errorf("the outage has %d devices, and its times list %d, want 25", x.Count, listed)
	}
}

func TestPagesHaveEachDeviceOnce(t *testing.T) {
	r := fleet(120)
	ids := func(l DeviceList) []string { return each(l.Items, func(x DeviceRow) string { return x.ID }) }
	for _, order := range []string{"problems", "name", "last_seen", "waiting", "messages"} {
		want := ids(r.mustList(t, listIn{Sort: order, Limit: 1000}, true))
		var got []string
		for in := (listIn{Sort: order, Limit: 50}); len(got) == 0 || in.Cursor != ""; {
			page := r.mustList(t, in, true)
			same := r.mustList(t, listIn{Sort: order, Limit: 50, Offset: len(got)}, true)
			if page.Offset != len(got) || !slices.Equal(ids(page), ids(same)) || page.Next != same.Next {
				t.Fatalf("%s: the pages at %d differ", order, len(got))
			}
			got = append(got, ids(page)...)
			in.Cursor = page.Next
		}
		if len(got) != 120 || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want the 120 devices %v", order, got, want)
		}
	}
	if list := r.mustList(t, listIn{Limit: 50, Offset: 1 << 30}, true); len(list.Items) > 0 || list.Next != "" {
		t.Errorf("beyond the end: %+v", list)
	}
	if list := r.mustList(t, listIn{Limit: 50, Match: "mETER-011"}, true); list.Total != 10 {
		t.Errorf("%d devices match", list.Total)
	}
}

func TestClientsOfAUser(t *testing.T) {
	type client struct {
		id          string
		began, left time.Duration // ago; left is 0 if it is connected
	}
	const m = time.Minute
	for want, clients := range map[string][]client{
		"user:u new":                     {{"new", m, 0}, {"old", day, 2 * m}, {"older", 2 * day, day}},
		"user:u retry":                   {{"retry", 3 * m, 0}, {"timed out", day, m}},
		"user:u last":                    {{"first", 2 * day, day}, {"last", day, m}},
		"client:a a, client:b b, user:u": {{"a", day, 0}, {"b", day, m}},
		"client:c c, client:d d, user:u": {{"c", day, 2 * m}, {"d", day, m}},
	} {
		r := &roster{at: time.Now(), users: map[string]int32{}}
		j := clientJoin{roster: r, table: tableOf(t, "u"), several: map[string][]int32{}, visits: map[int32]*visits.Visit{}}
		for _, c := range clients {
			began := r.at.Add(-c.began)
			if c.left == 0 {
				j.addSession(&snapshot.Client{ID: c.id, User: "u", Connected: true, Since: began.Unix()}, nil)
			} else {
				ended := r.at.Add(-c.left).UnixMilli()
				j.addVisit(&visits.Visit{Client: c.id, User: "u", Began: began.UnixMilli(), Ended: ended, Steady: true})
			}
		}
		j.settle("u", j.several["u"])
		var got []string
		for _, e := range r.all {
			if e.source != dropped {
				got = append(got, strings.TrimSpace(e.id()+" "+e.ID))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

// tableOf returns a table with users of the role meter.
func tableOf(t testing.TB, names ...string) *identity.Table {
	table := identity.NewTable()
	var records []store.Record
	for _, name := range names {
		u := identity.User{Name: name, Profile: &identity.Profile{Roles: []string{"meter"}}}
		records = append(records, store.Record{Key: identity.UserKey(name), Value: u.Value(), Version: 1})
	}
	if _, err := table.Apply(records); err != nil {
		t.Fatal(err)
	}
	return table
}
