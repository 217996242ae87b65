package devices

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// expectPurposes checks what is inferred from the stored watch of a device.
func (h *detectorHome) expectPurposes(device, want string) {
	h.t.Helper()
	h.pass(1)
	r := h.roster()
	e := r.find(device, true)
	p := h.api.storedProbes()[h.api.watchOf(r, e).Name]
	isUser := !strings.Contains(strings.TrimPrefix(p.Name, monitor.WatchPrefix), ":")
	var got []string
	for purpose, applies := range map[string]bool{
		"watch":     e.probe.isWatch(),
		"runs":      e.asGateway() != nil && e.probe.expectsRuns(),
		"gateway":   isUser && watchesUserAsGateway(p),
		"automatic": isUser && isAutomaticGatewayWatch(p),
		"detector":  isDetectorWatch(p),
		"unchanged": isUnchangedDetectorWatch(p),
	} {
		if applies {
			got = append(got, purpose)
		}
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		h.t.Errorf("%s: got the purposes %q, want %q", device, got, want)
	}
}

func TestThePurposeOfAWatchIsInferred(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.startZWave("zwave", true, "hall", "attic")
		h.setUser("lamp", false)
		h.clients["lamp"] = h.logInAs("lamp", "lamp", "")
		h.expectPurposes("hub", "")
		h.mustStore(watchIn{Device: "attic"}, watchIn{Device: "lamp", Silent: restartLimit.String()})
		h.askForAll()
		h.expectPurposes("lamp", "watch")
		h.expectPurposes("attic", "watch")
		h.expectPurposes("hub", "automatic gateway watch")
		h.expectPurposes("hall", "detector unchanged watch")
		h.expectPurposes("cellar", "detector unchanged watch")

		h.mustStore(watchIn{Device: "hall", Silent: "2h"}, watchIn{Device: "hub", Silent: runLimit.String(), Replace: true})
		h.expectPurposes("hall", "detector watch")
		h.expectPurposes("hub", "automatic gateway runs watch")
		h.mustStore(watchIn{Device: "hub", Silent: "1h", Replace: true})
		h.expectPurposes("hub", "watch")
	})
}
