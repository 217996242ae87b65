package devices

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

func TestWithoutFirstLeavesWhatSortingWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for size := range 40 {
		var all []place
		for range size {
			all = append(all, place{Key: random.Int64N(3), Name: string(rune('a' + random.IntN(9)))})
		}
		sorted := slices.SortedFunc(slices.Values(all), place.compare)
		for n := range size + 2 {
			got := slices.SortedFunc(slices.Values(withoutFirst(slices.Clone(all), n)), place.compare)
			if want := sorted[min(n, size):]; !slices.Equal(got, want) {
				t.Fatalf("without %d of %v: got %v, want %v", n, all, got, want)
			}
		}
	}
}

func TestNamesSortWithoutRegardToCase(t *testing.T) {
	want := []string{"attic", "Bath", "bath", "BATH 2", "cellar", "Zoo", "ärmel", "Öl"}
	for i, a := range want {
		for _, b := range want[i+1:] {
			first := place{Name: a}
			second := place{Name: b}
			if first.compare(second) >= 0 || second.compare(first) <= 0 {
				t.Errorf("%s does not come before %s", a, b)
			}
		}
	}
}

func namesOf(list DeviceList) string {
	return strings.Join(each(list.Items, func(x DeviceRow) string { return x.Name + strings.Repeat("+", x.More) }), " ")
}

func TestNoHealthyDeviceStandsBeforeAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		gateway judge.Attention
		sort    string
		want    string
	}{
		"a healthy gateway":  {judge.Fine, "problems", "e plug gateway a b c+"},
		"a troubled gateway": {judge.Alerted, "problems", "e gateway++++ plug"},
		"another order":      {judge.Alerted, "name", "gateway a b c++ plug"},
	} {
		r := fleet(0)
		gateway := r.add(entry{name: "gateway", source: fromClient, state: judge.Online, attention: c.gateway})
		for _, child := range []string{"a", "b", "c", "d"} {
			r.adopt(gateway, r.add(entry{name: child, source: fromZigbee, state: judge.Online}))
		}
		r.adopt(gateway, r.add(entry{name: "e", source: fromZigbee, state: judge.Offline, attention: judge.Alerted}))
		r.add(entry{name: "plug", source: fromClient, state: judge.Online, attention: judge.Alerted})
		troubles := map[judge.Attention]judge.Trouble{judge.Alerted: judge.IsMissing}
		for i := range r.all {
			if e := &r.all[i]; e.attention != judge.Fine {
				e.ensureDetails().verdict.Findings = []judge.Finding{{Trouble: cmp.Or(troubles[e.attention], judge.IsUnstable)}}
			}
		}
		r.summaries[0] = func() summary { return summary{} }
		if got := namesOf(r.mustList(t, listIn{Limit: 50, Sort: c.sort}, false)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLastSeenSortsOnlineDevicesByTheirLastMessage(t *testing.T) {
	r := fleet(0)
	r.recent = func() lastMessages {
		return lastMessages{byClient: map[string]int64{"b": 300, "d": 500}, byTopic: map[string]int64{"zigbee2mqtt/c": 400}}
	}
	for name, began := range map[string]int64{"a": 200, "b": 100, "d": 100} {
		r.add(entry{Client: snapshot.Client{ID: name, Connected: true, Since: began}, name: name, source: fromClient, state: judge.Online})
	}
	r.add(entry{name: "c", source: fromZigbee, state: judge.Online, details: &details{topic: "zigbee2mqtt/c"}})
	r.add(entry{name: "gone", source: fromClient, state: judge.Offline, reported: status{lastSeen: 600}})
	if got, want := namesOf(r.mustList(t, listIn{Limit: 50, Sort: "last_seen"}, false)), "d c b a gone"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
