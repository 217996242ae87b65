package probe

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestRunReportsEveryMatch(t *testing.T) {
	const devices = 300
	for field, listed := range map[string]int{"open": MaxListed, "smoke": maxHazards} {
		b := newRuleBench(t, Check{Subscribe: "z/+", Field: []string{field}, Is: "true"})
		for i := range devices {
			b.hear(packet.Message{Topic: fmt.Sprint("z/room-", i), Payload: fmt.Appendf(nil, `{%q:true}`, field)})
		}
		r := b.start(Occasion{})
		if err := r.checkValues(&b.listener.table, b.now); err != nil {
			t.Fatal(err)
		}
		if got, older := len(r.Result.Finding.Matches), len(r.Result.Older); got != listed || older != devices-listed {
			t.Errorf("%s: got %d listed and %d older matches, want %d and %d", field, got, older, listed, devices-listed)
		}
	}
}
