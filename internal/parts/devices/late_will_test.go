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

func TestRulesForLateWills(t *testing.T) {
	const (
		connected = 1000
		limit     = 20 * 60
	)
	// The will of an old connection, with a value behind it.
	lateWill := willEvidence{
		connectedAt: connected, at: connected + 60, lastValue: connected + 90, isOffline: true, changedState: true, isWill: true,
		hasSender: true, isFromClient: true, isOnWillTopic: true,
	}
	type verdicts struct{ isLateWill, mayBeOldWill, isOutdated bool }
	for name, c := range map[string]struct {
		change func(*willEvidence)
		want   verdicts
	}{
		"a value follows":           {func(*willEvidence) {}, verdicts{true, false, true}},
		"no value follows":          {func(x *willEvidence) { x.lastValue = x.at }, verdicts{false, false, false}},
		"it repeats an offline":     {func(x *willEvidence) { x.changedState = false }, verdicts{false, false, true}},
		"it says online":            {func(x *willEvidence) { x.isOffline = false }, verdicts{false, false, false}},
		"the client has sent it":    {func(x *willEvidence) { x.isWill = false }, verdicts{false, false, true}},
		"it is on another topic":    {func(x *willEvidence) { x.isOnWillTopic = false }, verdicts{false, false, true}},
		"another client's topic":    {func(x *willEvidence) { x.isFromClient = false }, verdicts{false, true, true}},
		"in the second of connect":  {func(x *willEvidence) { x.at = connected }, verdicts{true, true, true}},
		"before the connection":     {func(x *willEvidence) { x.at = connected - 1 }, verdicts{false, true, true}},
		"just within the limit":     {func(x *willEvidence) { x.shift(limit - 61) }, verdicts{true, false, true}},
		"at the limit":              {func(x *willEvidence) { x.shift(limit - 60) }, verdicts{false, false, true}},
		"the value is also earlier": {func(x *willEvidence) { x.shift(-90) }, verdicts{false, true, false}},
		"an earlier offline, and no value": {
			func(x *willEvidence) { *x = willEvidence{connectedAt: connected, at: connected - 1, isOffline: true} },
			verdicts{false, false, false},
		},
		"an earlier offline that is only retained": {
			func(x *willEvidence) {
				*x = willEvidence{connectedAt: connected, at: connected - 1, isOffline: true, isRetained: true}
			},
			verdicts{false, true, true},
		},
	} {
		x := lateWill
		c.change(&x)
		if got := (verdicts{x.isLateWill(), x.mayBeOldWill(), x.isOutdated()}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// shift moves the message and the last value in time.
func (x *willEvidence) shift(seconds int64) {
	x.at += seconds
	x.lastValue += seconds
}

func TestTheStateOfAConnectedZigbeeGatewayIsIgnored(t *testing.T) {
	for x, want := range map[zigbeeEvidence]bool{
		{isConnected: true, saysOffline: true}:   false,
		{isConnected: true, saysOffline: false}:  false,
		{isConnected: false, saysOffline: true}:  true,
		{isConnected: false, saysOffline: false}: false,
	} {
		if got := x.isOffline(); got != want {
			t.Errorf("%+v: got offline %t, want %t", x, got, want)
		}
	}
}
