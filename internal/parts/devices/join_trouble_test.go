package devices

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
)

func TestSleepersThatWakeTogetherAreNoOutage(t *testing.T) {
	for rest, wantOutage := range map[time.Duration]bool{10 * time.Minute: false, 2 * time.Minute: true} {
		r := &roster{at: time.Now(), users: map[string]int32{}}
		j := clientJoin{roster: r, several: map[string][]int32{}, visits: map[int32]*visits.Visit{}}
		s := visits.NewTable(nil, 100)
		for i := range 12 {
			for _, ago := range []time.Duration{2*time.Minute + rest, 2 * time.Minute} {
				x := snapshot.Visit{ClientID: fmt.Sprint("sensor", i), Began: r.at.Add(-ago)}
				s.Note(x)
				x.Ended = x.Began.Add(95 * time.Second)
				x.Silence = 90 * time.Second
				x.Reason = cause.ReasonKeepAlive
				x.Published = true
				s.Note(x)
			}
		}
		for _, v := range s.Copy() {
			j.addVisit(v)
		}
		r.applyVerdicts()
		if got := r.summarize(true).Outage; (got != nil) != wantOutage {
			t.Errorf("after a rest of %v the outage is %+v, want one: %t", rest, got, wantOutage)
		}
		if got := r.row(&r.all[0], false); got.Asleep == wantOutage {
			t.Errorf("after a rest of %v the row is %+v, want it asleep: %t", rest, got, !wantOutage)
		}
	}
}

func TestASensorThatWakesEachMinuteIsProbablyAsleep(t *testing.T) {
	r := &roster{at: time.Now()}
	var breaks []recent.Ending
	for i := range 3 {
		began := r.at.Add(-time.Duration(i+1) * time.Minute)
		breaks = append(breaks, recent.Ending{
			Failure: recent.Failure{At: began.Add(time.Second)}, Cause: cause.Cause{Kind: cause.Closed}, Began: began, Messages: 1,
		})
	}
	e := &entry{cause: cause.ReasonLost, reported: clientStatus(clientEvidence{since: breaks[0].At.Unix()})}
	e.addBreaks(breaks)
	e.applyVerdict(r.at)
	if got, want := r.row(e, false).InWords().(DeviceRow).Cause, "connection lost (probably asleep)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheCauseInAListIsTheCurrentOne(t *testing.T) {
	r := &roster{at: time.Now()}
	unstable := judge.Finding{
		Trouble: judge.IsUnstable, Count: 3, Last: r.at,
		Cause: cause.Cause{Text: "closed"}, Pattern: cause.Words{Seen: "each time at noon"},
	}
	refused := judge.Finding{Trouble: judge.IsRefused, Count: 3, Last: r.at, Cause: cause.Cause{Kind: cause.BadLogin}}
	for want, findings := range map[string][]judge.Finding{
		"wrong user name or password": {refused, unstable},
		"The connection dropped 3 times, each time at noon; most recently: closed": {unstable},
	} {
		e := &entry{cause: cause.ReasonLost, details: &details{findings: findings}}
		e.applyVerdict(r.at)
		if got := r.row(e, false).InWords().(DeviceRow).Cause; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
