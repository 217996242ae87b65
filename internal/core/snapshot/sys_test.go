package snapshot

import (
	"testing"
	"time"
)

// TestSys checks the text of figures, and that a rate decays while its counter stands still.
func TestSys(t *testing.T) {
	y := Sys{Version: "v"}
	s := Stats{Sessions: 5, Connected: 2, DiskFree: -1, Dropped: map[string]uint64{"a": 40, "b": 60}}
	y.Advance(&s, time.Minute)
	y.Advance(&s, time.Minute)
	got := map[string]string{}
	y.Each(&s, 90500*time.Millisecond, func(name, value string) { got[name] = value })
	for name, want := range map[string]string{
		"version": "v", "uptime": "90 seconds", "clients/inactive": "3", "load/state": "ok", "store/free": "", "tls/faults": "",
		"publish/messages/dropped": "100", "load/publish/dropped/1min": "23.25", "load/sockets/15min": "0.00",
	} {
		if value := got["$SYS/broker/"+name]; value != want {
			t.Errorf("%s: got %q, want %q", name, value, want)
		}
	}
}
