package monitor

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func TestCommonTraits(t *testing.T) {
	noon := time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)
	some := func(n int, topic, network string, heard time.Time, apart time.Duration) (all []traits) {
		for i := range n {
			all = append(all, traits{1, map[string][]string{
				"location": {"cellar"}, "topic": {"home/", topic}, "network": {network},
			}, heard.Add(time.Duration(i) * apart), 0})
		}
		return all
	}
	hall := some(9, "home/hall/", "10.0.7.0/24", noon, time.Second)
	office := some(20, "home/office/", "10.0.1.0/24", noon, time.Hour)
	together := CommonTrait{"since", "2026-12-22T12:00:08Z", 100, 0}
	for name, x := range map[string]struct {
		silent, others []traits
		want           []CommonTrait
	}{
		"a part of the house": {hall, office, []CommonTrait{{"topic", "home/hall/", 100, 0}, {"network", "10.0.7.0/24", 100, 0}, together}},
		"all devices":         {hall, nil, []CommonTrait{together}},
		"two devices":         {hall[:2], office, nil},
		"any devices": {
			append(office[:5:5], some(5, "home/hall/", "10.0.7.0/24", noon.Add(-100*time.Hour), time.Hour)...),
			append(office[5:], hall...), nil,
		},
		"an exception": {
			append(hall[:8:8], office[0]), append(office[1:], hall[8]),
			[]CommonTrait{{"topic", "home/hall/", 89, 5}, {"network", "10.0.7.0/24", 89, 5}, {"since", "2026-12-22T12:00:07Z", 100, 0}},
		},
		"an agent with many others": {
			[]traits{{3, map[string][]string{"location": {"attic"}}, time.Time{}, 0}},
			[]traits{{97, map[string][]string{"location": {"attic"}}, time.Time{}, 0}}, nil,
		},
	} {
		if got := commonTraits(x.silent, x.others); !reflect.DeepEqual(got, x.want) {
			t.Errorf("%s: %+v, want %+v", name, got, x.want)
		}
	}
}

// TestLateDevicesShare has devices whose state messages say that those in the hall are offline.
func TestLateDevicesShare(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	m := w.watchDevices("{name: lamps, kind: online, subscribe: tele/+/+/LWT}")
	say := w.publisher()
	for i := range 4 {
		say(fmt.Sprintf("tele/hall/lamp-%d/LWT", i), "Offline", true)
		say(fmt.Sprintf("tele/office/lamp-%d/LWT", i), "Online", true)
	}
	if _, err := m.Now(t.Context(), "lamps"); err != nil {
		t.Fatal(err)
	}
	hall := CommonTrait{"topic", "tele/hall/", 100, 0}
	if got := must[LateDevices](w, "late-devices", map[string]any{"limit": 1}); got.Silent != 4 ||
		!slices.Equal(got.Shared, []CommonTrait{hall}) {
		t.Errorf("since when they are offline is not known: %+v", got)
	}
	for _, state := range []string{"Online", "Offline"} {
		for i := range 4 {
			say(fmt.Sprintf("tele/hall/lamp-%d/LWT", i), state, true)
		}
	}
	var got LateDevices
	for end := time.Now().Add(30 * time.Second); (got.Silent != 4 || len(got.Shared) != 2) && time.Now().Before(end); {
		got = must[LateDevices](w, "late-devices", nil)
	}
	if got.Silent != 4 || len(got.Shared) != 2 || got.Shared[0] != hall || got.Shared[1].Kind != "since" {
		t.Errorf("after they went offline: %+v", got)
	}
}

// TestDeviceSample: of many devices the same ones are compared, in whatever order they come.
func TestDeviceSample(t *testing.T) {
	up := topDevices(maxCompared)
	down := topDevices(maxCompared)
	device := func(i int) rankedDevice {
		return rankedDevice{deviceKey{series.Series{Probe: "x"}, strconv.Itoa(i)}, sampleRank(strconv.Itoa(i))}
	}
	const n = 10_000
	for i := range n {
		up.Add(device(i))
		down.Add(device(n - 1 - i))
	}
	if got := up.Sorted(); len(got) != maxCompared || !slices.Equal(got, down.Sorted()) {
		t.Errorf("%d devices, or others in another order", len(got))
	}
}
