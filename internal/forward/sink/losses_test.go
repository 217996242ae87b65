package sink

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// missedCounter counts the messages that should have had a value.
type missedCounter struct {
	uncounted
	missed int
}

func (c *missedCounter) LackedValue(_ string, isReading bool) {
	if isReading {
		c.missed++
	}
}

func TestWhichMessagesWithoutValueAreLost(t *testing.T) {
	const influx = "influxdb: {url: 'http://h', database: d}"
	for _, x := range []struct {
		keys, payload string
		want          int
	}{
		{influx, "21.5 C", 1},
		{influx, "", 0},
		{"prometheus: {}", "21.5 C", 1},
		{influx + ", each: payload.alarms", `{"alarms":[]}`, 0},
		{influx + ", each: payload.alrams", `{"alarms":[1]}`, 1},
		{"http: {url: 'http://h'}, data: payload.action", `{"battery":90}`, 0},
	} {
		var c missedCounter
		one(t, "topics: [a/+], "+x.keys).wants(&c, message("a/1", x.payload))
		if c.missed != x.want {
			t.Errorf("%s with %q: got %d lost readings, want %d", x.keys, x.payload, c.missed, x.want)
		}
	}
}

func TestSeriesLimitFollowsTheMemory(t *testing.T) {
	t.Parallel()
	const sensors = 20_000
	s := one(t, "topics: [a/+], prometheus: {}")
	r, err := first(s.records(message("a/1", `{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1}`)))
	must(t, err)
	numbers, _, err := r.fields()
	must(t, err)
	for mib, want := range map[budget.Memory]int{57: leastSeries, 460: 6 * sensors} { // containers of 64 and 512 MiB
		s.values = &Values{Memory: mib << 20}
		g := newGauges(s)
		for i := range sensors {
			r.Topic = fmt.Sprint("a/", i)
			g.set(r, numbers, nil)
		}
		if g.count != want {
			t.Errorf("%d MiB: got %d series, want %d", mib, g.count, want)
		}
	}
}

func TestSeriesLimitIsALastingLoss(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: a, topics: ['#'], prometheus: {}}")
	s.values.Memory = 48 << 20
	s.publish("a", "["+strings.Repeat("1,", leastSeries-1)+"1]")
	s.publish("b", "1")
	s.drained()
	all := s.set.Losses()[0].All
	if !slices.ContainsFunc(all, func(l forward.Loss) bool { return strings.Contains(l.Cause.What, "limit of 10000 series") }) {
		t.Errorf("got the losses %+v, want one that names the limit", all)
	}
}
