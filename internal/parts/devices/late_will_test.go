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
		h.offerLateWill()
		h.pass(1)
		h.expectState("declared:hub/hall", judge.Offline)
		h.send("zwave", "zwave/attic", "OFF")
		h.pass(1)
		h.expectState("declared:hub/hall", judge.Online)
	})
}

func TestALateWillOfAQuietGatewayRaisesNoAlert(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "hall", "attic")
		h.askForAll()
		h.offerLateWill()
		h.pass(70)
		h.expectCauses("after the will", "[]")
		h.expect("after the will")
	})
}

// offerLateWill stands in for the history, which this home lacks. It would pass on a will without a client.
func (h *detectorHome) offerLateWill() {
	h.api.values.Offer(current.Message{Topic: "zwave/status", Payload: []byte("offline"), Millis: time.Now().UnixMilli()})
}

func TestRulesForLateWills(t *testing.T) {
	const (
		connected = 1000
		limit     = 20 * 60
	)
	// The will of an old connection, with a value behind it.
	lateWill := willEvidence{
		connectedAt: connected, at: connected + 60, lastValue: connected + 90, isOffline: true, changedState: true, isWill: true,
		hasSender: true, isFromClient: true, hasWill: true, isOnWillTopic: true,
	}
	type verdicts struct{ isLateWill, mayBeOldWill, isOutdated bool }
	for name, c := range map[string]struct {
		change func(*willEvidence)
		want   verdicts
	}{
		"a value follows":        {func(*willEvidence) {}, verdicts{true, true, true}},
		"no value follows":       {func(x *willEvidence) { x.lastValue = x.at }, verdicts{false, true, false}},
		"it repeats an offline":  {func(x *willEvidence) { x.changedState = false }, verdicts{false, true, true}},
		"it says online":         {func(x *willEvidence) { x.isOffline = false }, verdicts{false, true, false}},
		"the client has sent it": {func(x *willEvidence) { x.isWill = false }, verdicts{false, false, true}},
		"it is on another topic": {func(x *willEvidence) { x.isOnWillTopic = false }, verdicts{false, false, true}},
		"another client's topic": {func(x *willEvidence) { x.isFromClient = false }, verdicts{false, true, true}},
		"another client has sent it": {
			func(x *willEvidence) {
				x.isWill = false
				x.isFromClient = false
			},
			verdicts{false, true, true},
		},
		"in the second of connect":  {func(x *willEvidence) { x.at = connected }, verdicts{true, true, true}},
		"before the connection":     {func(x *willEvidence) { x.at = connected - 1 }, verdicts{false, true, true}},
		"just within the limit":     {func(x *willEvidence) { x.shift(limit - 61) }, verdicts{true, true, true}},
		"at the limit":              {func(x *willEvidence) { x.shift(limit - 60) }, verdicts{false, true, true}},
		"the value is also earlier": {func(x *willEvidence) { x.shift(-90) }, verdicts{false, true, false}},
		"an earlier offline of a stick": {
			func(x *willEvidence) {
				*x = willEvidence{connectedAt: connected, at: connected - 2, lastValue: connected - 1, hasWill: true}
			},
			verdicts{false, false, false},
		},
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
