package pace

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestBrakeAt(t *testing.T) {
	for name, x := range map[string]struct {
		Publisher
		percent, expected int
		idle              time.Duration
		want              Brake
	}{
		"room":                       {Publisher{true, 0}, 39, 39, 0, NoBrake},
		"first mark":                 {Publisher{true, 0}, 40, 40, 0, HoldAcks},
		"second mark":                {Publisher{true, 0}, 80, 80, time.Minute, HoldInput},
		"much is on its way":         {Publisher{true, 0}, 0, 80, 0, HoldInput},
		"a device":                   {Publisher{false, 0}, 94, 94, 0, NoBrake},
		"a crowd of devices":         {Publisher{false, 0}, 95, 95, 0, HoldInput},
		"it may be answering":        {Publisher{true, 40}, 79, 79, 0, NoBrake},
		"it answers too much":        {Publisher{true, 80}, 80, 80, time.Second, HoldInput},
		"both wait for each other":   {Publisher{true, 80}, 99, 99, deadlockAfter, NoBrake},
		"only the other one is full": {Publisher{true, 79}, 99, 99, deadlockAfter, HoldInput},
	} {
		if got := x.brakeAt(&store.Fill{Percent: x.percent, Expected: x.expected}, x.idle); got != x.want {
			t.Errorf("%s: brake %d, want %d", name, got, x.want)
		}
	}
}

// Two clients that answer each other would both wait, long before one of them gives way.
func TestOnlyAnswersUseTheReserve(t *testing.T) {
	f := &store.Fill{Percent: 55, Expected: 55, WithReserve: 95}
	for own, want := range map[int]Brake{0: HoldInput, 55: NoBrake} {
		if got := (Publisher{OwnFill: own}).brakeAt(f, 0); got != want {
			t.Errorf("own queue at %d%%: brake %d, want %d", own, got, want)
		}
	}
}
