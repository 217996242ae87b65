package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
)

func TestASubscriberThatFallsBehindIsNotCalledBlocked(t *testing.T) {
	f := judge.Finding{Trouble: judge.IsStalled, Count: 20, Waiting: 900, WaitingFor: 3 * time.Minute}
	f.Window = judge.Window{Messages: 20, Limit: judge.DefaultInflight}
	_, own := new(inquiry).describeFinding(&f)
	got := joinReasons(&f, own, DeliveryReason{Reason: "unacknowledged", Hint: "the client is blocked"})
	if !strings.Contains(got.Text, "900 messages are waiting") || !strings.Contains(got.Hint, "limits.default_inflight") {
		t.Errorf("got %+v, want the backlog, and a hint that names limits.default_inflight", got)
	}
	x := inquiry{Facts: &Facts{Findings: []judge.Finding{f}}}
	if hint := x.waitingHint("the client is blocked"); hint != "" {
		t.Errorf("its waiting messages have the hint %q, want none", hint)
	}
}
