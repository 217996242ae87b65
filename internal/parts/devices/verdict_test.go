package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
)

func TestRefusalsOfADisabledUserNeedNoAttention(t *testing.T) {
	now := time.Now()
	refusal := judge.Finding{Trouble: judge.IsRefused, Count: 5, Since: now, Last: now, Cause: cause.Cause{Kind: cause.BadLogin}}
	for disabled, want := range map[bool]judge.Attention{false: judge.CannotConnect, true: judge.Fine} {
		e := entry{user: &identity.User{Name: "lamp", Profile: &identity.Profile{}}}
		e.user.Disabled = disabled
		e.ensureDetails().findings = []judge.Finding{refusal}
		e.applyVerdict(now)
		if e.attention != want {
			t.Errorf("disabled is %v: got the attention %q, want %q", disabled, e.attention, want)
		}
	}
}
