package spell

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestMissedSpellsAreCountedBeyondTheLimit(t *testing.T) {
	start := time.Now()
	open := Open{}
	open.Add(probe.Match{Device: "told", Since: start}, nil)
	var k Marks
	k.Add(open, true)
	open.Add(probe.Match{Device: "hall", Topic: "z/hall", Field: "smoke", Value: "true", Since: start}, nil)
	for i := range 5 {
		open.Add(probe.Match{Device: fmt.Sprint("old-", i), Since: start}, nil)
	}
	k.Add(open, false)
	open.EndAll(start)
	for i := range maxMissed {
		open.Add(probe.Match{Device: fmt.Sprint("new-", i), Since: start}, nil)
	}
	var later Marks
	later.Add(open, false)
	open.EndAll(start.Add(time.Minute))
	later.Inherit(&k)

	kept := map[string]bool{}
	for _, v := range later.Views("", start) {
		kept[v.Start.Device] = true
	}
	if later.Omitted != 5 || len(kept) != maxMissed+2 || !kept["hall"] || !kept["told"] {
		t.Errorf("%d spells are kept and %d counted, want all but the five oldest that are no hazard", len(kept), later.Omitted)
	}
}
