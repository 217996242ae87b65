package sink

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
)

func TestWaitingMessagesThatNoLongerMatchAreSetAside(t *testing.T) {
	t.Parallel()
	const waiting = 1100 // more than a sink otherwise rejects in a row
	with := func(filters string) string {
		return "- {name: s, topics: [" + filters + "], " + strings.Replace(influxKeys, "http://h", serve(t, nil).URL, 1) + "}"
	}
	s := start(t, with("'old/{device}'"))
	must(t, s.set.Pause(t.Context(), "s", true))
	s.publish("old/lamp", slices.Repeat([]string{"1"}, waiting)...)
	s.apply(with("'new/{device}'"))
	s.publish("new/lamp", "2")
	must(t, s.set.Pause(t.Context(), "s", false))
	if got := s.drained(); got.Rejected != waiting || got.Forwarded != 1 {
		t.Fatalf("got %+v, want %d messages set aside and 1 written", got, waiting)
	}
	s.apply(with("'new/{device}', 'old/{device}'"))
	q, err := s.set.Queue("s")
	must(t, err)
	_, err = q.Retry(t.Context())
	must(t, err)
	s.until(func(x forward.Status) bool { return x.Rejected == 0 && x.Forwarded == waiting+1 })
}

func TestAnEditAppliesToTheBacklog(t *testing.T) {
	t.Parallel()
	for edit, want := range map[string][]string{
		"except: [a/1]": {"[2]"}, "where: 'payload[0] == 1'": {"[1]"}, "data: 'payload[0] * 2'": {"2", "4"}, "each: payload": {"1", "2"},
		"max_age: 1ns": nil,
	} {
		s := start(t, "- {name: s, topics: ['a/+'], prometheus: {}}")
		must(t, s.set.Pause(t.Context(), "s", true))
		s.publish("a/1", "[1]")
		s.publish("a/2", "[2]")
		web := serve(t, nil)
		s.apply("- {name: s, topics: ['a/+'], " + edit + ", http: {url: '" + web.URL + "'}}")
		must(t, s.set.Pause(t.Context(), "s", false))
		s.drained()
		for i := range want {
			want[i] = "/ application/json " + want[i]
		}
		web.expect(t, want...)
	}
}

func TestASinkThatWritesNothingSaysSo(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{
		"prometheus: {}", "data: payload.v, prometheus: {}", "publish: {topic: b, payload: payload.v}",
		"where: payload.v > 0, prometheus: {}",
	} {
		s := start(t, "- {name: s, topics: [a], "+keys+"}")
		s.publish("a", `{"w":"high"}`)
		if got := s.drained(); !strings.Contains(got.Warning.What+got.Remark, "writes nothing") {
			t.Errorf("%s: got %+v, want that the sink writes nothing", keys, got)
		}
		s.publish("a", `{"v":1}`, `{"w":"high"}`)
		if got := s.drained(); got.Warning.What+got.Remark != "" {
			t.Errorf("%s: got %+v after a value, want no warning", keys, got)
		}
	}
}

// Nodes of two releases compare this digest, so a new setting must not change it for a file that lacks the setting.
func TestTheDigestOfAFileStays(t *testing.T) {
	all, faults := read(t, "- {name: s, topics: [a], prometheus: {}}")
	must(t, faults.Err())
	if got, want := Digest(all), "9ae908a1553650fb83c3156e4bf4b51816c140a5ac283c913d9136ae6dfdb87a"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
