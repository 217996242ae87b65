package api

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// TestTraffic checks the rates between measurements, across a new connection, and the limits of what is remembered.
func TestTraffic(t *testing.T) {
	var l watchedClients
	begin := time.Unix(1e9, 0)
	measure := func(after time.Duration, since time.Time, in uint64, queued int) Traffic {
		return l.measure(&broker.SessionInfo{ClientID: "a", Since: since, PublishIn: in, PublishOut: 2 * in, Queued: queued},
			begin.Add(after))
	}
	if x := measure(0, begin, 100, 0); len(x.In) != 0 {
		t.Errorf("after the first measurement: %+v", x)
	}
	measure(time.Second, begin, 150, 1) // too early
	measure(10*time.Second, begin, 200, 2)
	x := measure(20*time.Second, begin.Add(11*time.Second), 30, 3)
	if !slices.Equal(x.In, []float64{10, 3}) || !slices.Equal(x.Out, []float64{20, 6}) || !slices.Equal(x.Queued, []int{2, 3}) ||
		!slices.Equal(x.Seconds, []float64{10, 20}) || !x.From.Equal(begin) {
		t.Errorf("got %+v, want in [10 3], out [20 6] and queued [2 3], at 10 and 20 seconds after %v", x, begin)
	}
	if x = measure(21*time.Second+trafficSpan, begin.Add(11*time.Second), 30, 0); len(x.In) != 1 ||
		!x.From.Equal(begin.Add(20*time.Second)) {
		t.Errorf("after the span: got %+v, want one measurement from second 20", x)
	}
	for i := range maxTraffic + 5 {
		l.measure(&broker.SessionInfo{ClientID: fmt.Sprint(i)}, begin.Add(time.Hour+time.Duration(i)*time.Second))
	}
	if len(l.of) != maxTraffic || l.of["a"] != nil || l.of["4"] == nil == (l.of["3"] != nil) {
		t.Errorf("%d clients are remembered", len(l.of))
	}
}
