package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func TestAClientHasOnlyItsOwnFindings(t *testing.T) {
	inDetectorHome(t, func(h *detectorHome) {
		h.clients["porch"] = h.logIn("porch", "")
		h.clients["shed"] = h.logIn("shed", "")
		h.send("shed", "$SYS/shed", "denied")
		h.crash("porch")
		time.Sleep(5 * time.Second)
		for client, want := range map[string]int{"porch": 0, "shed": 1, "hub": 1} {
			if got := h.api.ownFindings(h.t.Context(), h.server, client, api.TroublePeriod).All; len(got) != want {
				h.t.Errorf("%s: got %+v, want %d findings", client, got, want)
			}
		}
	})
}
