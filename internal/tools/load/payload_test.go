package load

import (
	"encoding/json"
	"testing"
)

func TestASensorsReportIsJSONWithChangingNumbers(t *testing.T) {
	plan := Plan{JSON: true}
	sent := stamp{run: 1, stream: 2, seq: 3, due: 4, waited: 5}
	reports := map[string]bool{}
	for range 3 {
		payload := make([]byte, 256)
		sent.put(payload)
		plan.fill(payload)
		if got, _ := plan.stampIn(payload); got != sent || !json.Valid(payload) || reports[string(payload)] {
			t.Errorf("got %s with the stamp %v, want new JSON with %v", payload, got, sent)
		}
		reports[string(payload)] = true
	}
}
