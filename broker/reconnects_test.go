package broker

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestVisits(t *testing.T) {
	t.Parallel()
	var v reconnectLimiter
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	now := int64(1e18)
	for i := range 1000 { // once per second is never too often
		if _, tell, wait := v.observe(clientKey{id: "calm"}, a, now+int64(i)*1e9, 300, true); tell || wait > 0 {
			t.Fatalf("%d: %t, %v", i, tell, wait)
		}
	}
	told, waits := 0, 0
	for i := range 400 {
		before, tell, wait := v.observe(clientKey{id: "often"}, []netip.Addr{a, b}[i%2], now, 300, true)
		if tell {
			if told++; before != []netip.Addr{b, a}[i%2] {
				t.Errorf("before from %v", before)
			}
		}
		if wait > 0 {
			waits++
		}
	}
	refused := 0
	for range 400 {
		if _, _, wait := v.observe(clientKey{id: "often"}, a, now, 300, true); wait == tooOften {
			refused++
		}
	}
	if refused < 180 || refused > 200 {
		t.Errorf("refused %d times", refused)
	}
	if _, _, wait := v.observe(clientKey{id: "often"}, a, now+1e9, 300, true); wait == tooOften { // refusals do not count
		t.Error("refused after a second")
	}
	if told != 1 || waits < 90 || waits > 100 {
		t.Errorf("told %d times, waited %d times", told, waits)
	}
	if _, _, wait := v.observe(clientKey{id: "often"}, a, now+int64(time.Hour), 300, true); wait != 0 {
		t.Errorf("after an hour it waits %v", wait)
	}
	for i := range 3 * maxHistories {
		v.observe(clientKey{id: fmt.Sprint(i)}, a, now+int64(time.Hour), 300, true)
	}
	if n := len(v.histories); n > maxHistories {
		t.Errorf("%d are remembered", n)
	}
}

// TestManyConnectionsOfOneClient checks that a script that connects for each message is not slowed down.
func TestManyConnectionsOfOneClient(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxReconnects: 2})
	for range 200 {
		p := r.client("script")
		p.send(&packet.Disconnect{})
		p.closed()
		eventually(t, "its end", func() bool { return r.registry.connected("script") == nil })
	}
	if n := r.Stats().Flapping; n != 0 {
		t.Errorf("%d had to wait", n)
	}
	if !strings.Contains(r.logs.String(), "client reconnects too often") {
		t.Error("it is not in the log")
	}
}

// TestTwoClientsWithOneIdentifier checks that two clients with the same identifier are logged with their addresses and
// slowed down, but still served.
func TestTwoClientsWithOneIdentifier(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		for range 301 { // earlier reconnects
			r.reconnects.observe(clientKey{"both", anyUser}, netip.Addr{}, time.Now().UnixNano(), 300, true)
		}
		forget := func() { // the log line
			r.reconnects.mu.Lock()
			defer r.reconnects.mu.Unlock()
			r.reconnects.histories[clientKey{"both", anyUser}].loggedAt = 0
		}
		forget()
		first := r.client("both")
		forget()
		second := r.client("both")
		if d := expect[*packet.Disconnect](first); d.Code != packet.SessionTakenOver {
			t.Errorf("%v", d.Code)
		}
		second.quiet()
		log := r.logs.String()
		if !strings.Contains(log, "disconnecting each other") ||
			!strings.Contains(log, "address="+second.c.LocalAddr().String()) ||
			!strings.Contains(log, "other="+first.c.LocalAddr().String()) {
			t.Errorf("log:\n%s", log)
		}
		if n := r.Stats().Flapping; n != 1 { // the first one disconnected nobody
			t.Errorf("%d had to wait", n)
		}
	})
}

// TestConnectionRateExceeded checks that a client that keeps connecting too often is refused with the code of the
// standard, and that the connected one stays.
func TestConnectionRateExceeded(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxReconnects: 2})
	first := r.client("both")
	now := time.Now().Add(time.Hour).UnixNano()
	for range 10 {
		r.reconnects.observe(clientKey{"both", anyUser}, netip.Addr{}, now, 0, true)
	}
	for v, want := range map[packet.Version]packet.Reason{packet.V5: packet.ConnectionRateExceeded, packet.V311: packet.ServerUnavailable} {
		p := r.dial(v)
		p.send(&packet.Connect{Version: v, ClientID: "both", CleanStart: true})
		if a := expect[*packet.Connack](p); a.Code != want {
			t.Errorf("%v: %v, want %v", v, a.Code, want)
		}
		p.closed()
	}
	first.quiet()
	if n := r.Stats().RefusedFor["connection rate exceeded"]; n != 2 {
		t.Errorf("%d refusals are counted", n)
	}
}

// TestReconnectsOfOtherUsers checks that a user cannot slow down others by using their identifiers.
func TestReconnectsOfOtherUsers(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	now := time.Now().UnixNano()
	come := func(user string) time.Duration {
		_, _, wait := r.reconnects.observe(clientKey{"phone", r.userTag(user)}, netip.Addr{}, now, 2, true)
		return wait
	}
	for range 10 {
		come("bob")
	}
	if wait := come("bob"); wait != tooOften {
		t.Errorf("bob waits %v", wait)
	}
	if wait := come("ada"); wait != 0 {
		t.Errorf("ada waits %v", wait)
	}
}
