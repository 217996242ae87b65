package rule

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestRunReportsEveryMatch(t *testing.T) {
	const devices = 300
	for field, listed := range map[string]int{"open": probe.MaxListed, "smoke": 100} {
		b := newRuleBench(t, probe.Check{Subscribe: "z/+", Field: []string{field}, Is: "true"})
		for i := range devices {
			b.hear(packet.Message{Topic: fmt.Sprint("z/room-", i), Payload: fmt.Appendf(nil, `{%q:true}`, field)})
		}
		r := b.start()
		if err := r.checkValues(b.now); err != nil {
			t.Fatal(err)
		}
		if got, older := len(r.result.Finding.Matches), len(r.result.Older); got != listed || older != devices-listed {
			t.Errorf("%s: got %d listed and %d older matches, want %d and %d", field, got, older, listed, devices-listed)
		}
	}
}
