//go:build linux

package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/program"
)

// TestStorm runs a small storm with each key, and one whose devices are too slow for its limit.
func TestStorm(t *testing.T) {
	quick := storm{delay: 50 * time.Millisecond, limit: time.Minute}
	hopeless := storm{delay: time.Hour, limit: 200 * time.Millisecond}
	myelin := Myelin(program.Path(t))
	plan := Plan{Core: -1, Dir: t.TempDir(), Timing: Timing{Stall: time.Minute, Limit: 3 * time.Minute}}
	loads := stormLoads(20)
	for _, c := range []struct {
		load  Load
		storm storm
		share float64
		least time.Duration
	}{
		{loads[0], quick, 100, quick.delay},
		{loads[1], quick, 100, quick.delay},
		{loads[1], hopeless, 0, hopeless.limit},
	} {
		c.load.Trial = c.storm.try
		got, err := once(t.Context(), c.load, myelin, plan)
		if err != nil || got["share"] != c.share || got["seconds"] < c.least.Seconds() {
			t.Errorf("%s: got %v and error %v, want %v %% after at least %v", c.load.Name, got, err, c.share, c.least)
		}
	}
}

// TestPublishStorm checks that the main run puts the storms into their own section, and into the README.
func TestPublishStorm(t *testing.T) {
	r := &Report{
		Loads:   options{}.loads(),
		Brokers: []Broker{{Name: myelin, Role: Product}, {Name: mosquitto}},
		Results: []Result{
			{Load: "storm-rsa", Broker: myelin, Figures: figures{"seconds": 17, "share": 100}},
			{Load: "storm-rsa", Broker: mosquitto, Figures: figures{"seconds": 120, "share": 14}},
		},
	}
	root := copyDocuments(t)
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	before, section, _ := strings.Cut(readDocument(t, root, document), "<!-- storm:")
	contains(t, section, "| 10,000 devices, RSA-2048 |", "|  | connected by then, % | 100 | 14 |")
	if strings.Contains(before, "connected by then") {
		t.Error("the storms are also in an earlier table")
	}
}
