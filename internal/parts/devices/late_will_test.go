package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

func TestALateWillCountsUntilAValueFollowsIt(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", false, "hall", "attic")
		// This home has no history, which would pass on the will of the old connection without a client.
		h.api.values.Offer(current.Message{Topic: "zwave/status", Payload: []byte("offline"), Millis: time.Now().UnixMilli()})
		h.pass(1)
		h.expectState("declared:hub/hall", judge.Offline)
		h.send("zwave", "zwave/attic", "OFF")
		h.pass(1)
		h.expectState("declared:hub/hall", judge.Online)
	})
}
