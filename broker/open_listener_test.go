package broker

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAListenerForOtherMachinesNeedsAChoice(t *testing.T) {
	some := Access{Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	for name, x := range map[string]struct {
		Listener
		allows, opens bool
	}{
		"all addresses":  {Listener{URL: "tcp://:0"}, false, false},
		"allowed":        {Listener{URL: "tcp://:0"}, true, true},
		"some addresses": {Listener{URL: "tcp://:0", Access: some}, false, true},
		"loopback":       {Listener{URL: "tcp://LOCALHOST:0"}, false, true},
	} {
		_, err := start(t, Options{AllowUnauthenticated: x.allows}).Listen(x.Listener)
		if (err == nil) != x.opens || (err != nil && !strings.Contains(err.Error(), "AllowUnauthenticated")) {
			t.Errorf("%s: got %v, want it to open: %t", name, err, x.opens)
		}
	}
}
