package ownclient

import (
	"strconv"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestIs(t *testing.T) {
	for id, want := range map[string]bool{
		store.HistoryID: true, probeid.New("abcdefgh2345", 1): true, NewCtl(): true, "myelin-monitor-hub": true,
		"": false, "lamp": false, "ctl-panel": false, "ctl-boiler-room-left": false, "forward/a": false, "mpd": false,
		"mpbatterymeter1": false, "mpbatterymetersouth1": false, "ctl-BOILERROOMSENSOR": false, "myelin-monitor-display": false,
	} {
		if got := Is(id); got != want {
			t.Errorf("Is(%q) = %v, want %v", id, got, want)
		}
	}
}

// The broker and its probes may be of different releases, so the check value must never change.
func TestTheIdentifierOfAProbeStays(t *testing.T) {
	const want = "mpabcdefgh2345nreat9999"
	if got := probeid.New("abcdefgh2345", 9999); got != want || len(got) > 23 {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestIsTopic(t *testing.T) {
	for topic, want := range map[string]bool{
		"myelin-probe": true, "myelin-probe/abc": true, "$forward/a/retry": true,
		"": false, "myelin-probes/a": false, "home/myelin-probe/a": false, "$SYS/clients/a": false,
	} {
		if got := IsTopic(topic); got != want {
			t.Errorf("IsTopic(%q) = %v, want %v", topic, got, want)
		}
	}
}

func TestABusyProbeDisplacesOnlyItsOwnClaims(t *testing.T) {
	var c Claims
	c.Add("listener", "pump")
	for run := range 100 {
		c.Add("busy", "run-"+strconv.Itoa(run))
	}
	for id, want := range map[string]bool{"pump": true, "pump2": false, "run-0": false, "run-99": true, NewCtl(): true} {
		if got := c.IsOwn(id); got != want {
			t.Errorf("IsOwn(%q) = %v, want %v", id, got, want)
		}
	}
}
