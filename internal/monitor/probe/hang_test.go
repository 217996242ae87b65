package probe

import (
	"net"
	"strings"
	"testing"
	"time"
)

// TestHangingServer: it accepts connections, and never answers.
func TestHangingServer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close() //nolint:errcheck // the test is over
	target := "mqtt://" + ln.Addr().String()
	for _, c := range []struct {
		check   Check
		overran bool
		says    string
	}{
		{Check{Target: target, Timeout: 300 * time.Millisecond}, true, "no answer to CONNECT after 300ms"},
		{
			Check{Target: target, Timeouts: map[Phase]time.Duration{Connect: 300 * time.Millisecond}},
			false, "CONNACK did not arrive within 300ms",
		},
	} {
		r := once(t, c.check)
		if r.Class != FailTimeout || r.Phase != Connect || r.Message != c.says || !strings.Contains(r.Hint, "does not answer") {
			t.Errorf("got %v in %v: %s (%s)", r.Class, r.Phase, r.Message, r.Hint)
		}
		if r.Overran != c.overran || r.FailedAfter < 300*time.Millisecond {
			t.Errorf("%s: it failed after %v, overran: %v", c.says, r.FailedAfter, r.Overran)
		}
	}
}
