package devices

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

func TestReportedStates(t *testing.T) {
	const since, seen, left = 10, 20, 30
	client := func(x clientEvidence) status {
		x.since = since
		return clientStatus(x)
	}
	child := func(x childEvidence) status {
		x.since = since
		x.lastValue = seen
		x.gatewayLeft = left
		return childStatus(x)
	}
	topic := func(state string) status { return probeStatus(probeEvidence{state, since, seen}) }
	for name, x := range map[string]struct{ got, want status }{
		"unavailable client": {
			client(clientEvidence{isConnected: true, isUnavailable: true}), status{since, since, judge.Offline, clientUnavailable},
		},
		"connected client": {client(clientEvidence{isConnected: true}), status{since, 0, judge.Online, noReason}},
		"new user":         {client(clientEvidence{neverConnected: true}), status{0, 0, judge.Never, noReason}},
		"absent client":    {client(clientEvidence{}), status{since, since, judge.Offline, noReason}},
		"absent group":     {clientStatus(clientEvidence{lastSeen: seen}), status{0, seen, judge.Offline, noReason}},
		"absent gateway": {
			child(childEvidence{isGatewayDisconnected: true, hasAvailability: true, isAvailable: true}),
			status{left, seen, judge.Unknown, gatewayOffline},
		},
		"no availability": {child(childEvidence{}), status{since, seen, judge.Unknown, noReason}},
		"available child": {child(childEvidence{hasAvailability: true, isAvailable: true}), status{since, seen, judge.Online, noReason}},
		"unavailable gateway": {
			child(childEvidence{hasAvailability: true, isGatewayUnavailable: true}), status{since, seen, judge.Offline, gatewayOffline},
		},
		"dead declared device": {
			child(childEvidence{hasAvailability: true, mayBeRepeat: true}), status{since, since, judge.Offline, noReason},
		},
		"dead Zigbee device": {child(childEvidence{hasAvailability: true}), status{since, seen, judge.Offline, noReason}},
		"offline topic":      {topic(track.DeviceOffline), status{since, seen, judge.Offline, noReason}},
		"online topic":       {topic(track.DeviceOnline), status{since, seen, judge.Online, noReason}},
		"heard topic":        {topic(track.DeviceHeard), status{seen, seen, judge.Heard, noReason}},
		"silent topic":       {topic(track.DeviceSilent), status{since, seen, judge.Unknown, noReason}},
	} {
		if x.got != x.want {
			t.Errorf("%s: got %+v, want %+v", name, x.got, x.want)
		}
	}
}

func TestOnlyOneFileSetsAStatus(t *testing.T) {
	assignment := regexp.MustCompile(`\.reported(\.\w+)? [-+]?= |\breported: |\bstatus\{`)
	names, _ := filepath.Glob("*.go") // the pattern is valid
	var found []string
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") && assignment.Match(text) {
			found = append(found, name)
		}
	}
	if got := strings.Join(found, " "); got != "state.go" {
		t.Errorf("these files set a status: %s; want only state.go", got)
	}
}
