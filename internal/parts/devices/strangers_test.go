package devices

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
)

func TestStrangersNeedAttention(t *testing.T) {
	now := time.Now()
	refusal := func(clientID, address string, count uint64, ago time.Duration) judge.Finding {
		return judge.Finding{
			Trouble: judge.IsRefused, ClientID: clientID, User: "lamp", Address: address, Count: count, Last: now.Add(-ago),
		}
	}
	for name, x := range map[string]struct {
		refusals  []judge.Finding
		strangers int
		attention bool
	}{
		"two attempts":   {[]judge.Finding{refusal("a", "192.0.2.1:1", 2, 0)}, 1, false},
		"three attempts": {[]judge.Finding{refusal("a", "192.0.2.1:1", 3, 10*time.Minute)}, 1, true},
		"long ago":       {[]judge.Finding{refusal("a", "192.0.2.1:1", 3, 11*time.Minute)}, 1, false},
		"new client IDs": {[]judge.Finding{refusal("a", "192.0.2.1:1", 1, 0), refusal("b", "192.0.2.1:2", 2, 0)}, 1, true},
		"other hosts":    {[]judge.Finding{refusal("a", "192.0.2.1:1", 1, 0), refusal("b", "192.0.2.2:1", 2, 0)}, 2, false},
		"worst first":    {[]judge.Finding{refusal("a", "192.0.2.1:1", 1, 0), refusal("b", "192.0.2.2:1", 3, 0)}, 2, true},
	} {
		got := strangersOf(x.refusals, now, true)
		if len(got) != x.strangers || got[0].Attention != x.attention {
			t.Errorf("%s: got %+v, want %d strangers, and attention %v for the first", name, got, x.strangers, x.attention)
		}
	}
}
