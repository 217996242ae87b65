package slo

import (
	"errors"
	"math"
	"testing"
	"time"
)

const month = 30 * 24 * time.Hour

func TestBudget(t *testing.T) {
	o := Objective{Goal: 99.9, Window: month}
	for _, x := range []struct {
		c       Counts
		covered time.Duration
		good    float64
		left    float64
		met     bool
	}{
		{Counts{}, 0, 100, 100, true},
		{Counts{100_000, 0}, month, 100, 100, true},
		{Counts{100_000, 50}, month, 99.95, 50, true},
		{Counts{100_000, 100}, month, 99.9, 0, true},
		{Counts{100_000, 200}, month, 99.8, -100, false},
		// All runs of the first 21.6 minutes failed. That is half of the month's budget of 43.2 minutes.
		{Counts{21, 21}, 1296 * time.Second, 0, 50, false},
	} {
		b := o.Budget(x.c, x.covered)
		if math.Abs(b.Good-x.good) > 1e-9 || math.Abs(b.Left-x.left) > 1e-6 || b.Met != x.met {
			t.Errorf("%+v: got %+v, want %v %v %v", x.c, b, x.good, x.left, x.met)
		}
	}
}

// outage describes a service that was down during a past interval. Each location probes it every ten seconds since the
// beginning of the history.
type outage struct {
	from, to, began time.Duration
	locations       uint64
	err             error
}

func (x outage) runs(d time.Duration) uint64 { return uint64(min(d, x.began) / (10 * time.Second)) }

func (x outage) Counts(d time.Duration) (Counts, error) {
	bad, err := x.BadTimes(d)
	return Counts{x.locations * x.runs(d), x.locations * bad}, err
}

func (x outage) BadTimes(d time.Duration) (uint64, error) {
	return uint64(max(0, min(x.from, d)-min(x.to, d)) / (10 * time.Second)), x.err
}

func (x outage) Covered(d time.Duration) (time.Duration, error) { return min(d, x.began), x.err }

func TestBurning(t *testing.T) {
	o := Objective{Goal: 99.9, Window: month}
	const ever = 10 * month
	for _, x := range []struct {
		name string
		outage
		want   Severity
		within time.Duration
	}{
		{"nothing", outage{began: ever, locations: 1}, None, 0},
		{"half a minute", outage{from: 30 * time.Second, began: ever, locations: 1}, None, 0},
		{"a minute that goes on", outage{from: time.Minute, began: ever, locations: 1}, Critical, time.Hour},
		{"an hour ago it was over", outage{from: 3 * time.Hour, to: time.Hour, began: ever, locations: 1}, Warning, 24 * time.Hour},
		{"long ago", outage{from: 80 * time.Hour, to: 76 * time.Hour, began: ever, locations: 1}, None, 0},
		{"one failure from three locations", outage{from: 10 * time.Second, began: ever, locations: 3}, None, 0},
		{"half a minute after the start", outage{from: 30 * time.Second, began: 30 * time.Second, locations: 3}, None, 0},
		{"a minute after the start", outage{from: time.Minute, began: time.Minute, locations: 1}, Critical, time.Hour},
	} {
		b, err := o.Burning(x.outage)
		if err != nil || b.Severity != x.want || b.Within != x.within || (b.Severity != None && b.Spent < 0.02) {
			t.Errorf("%s: got %+v, %v", x.name, b, err)
		}
	}
	broken := errors.New("broken")
	if _, err := o.Burning(outage{from: time.Hour, began: ever, locations: 1, err: broken}); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
	if (Objective{Goal: 100, Window: month}).Check() == nil || (Objective{Goal: 99, Window: time.Minute}).Check() == nil ||
		o.Check() != nil {
		t.Error("objectives are checked wrongly")
	}
}
