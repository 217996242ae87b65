package broker

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/reconnect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestManyConnectionsOfOneClient checks that a script that connects for each message is not slowed down.
func TestManyConnectionsOfOneClient(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxReconnects: 2})
	for range 200 {
		p := r.client("script")
		p.send(&packet.Disconnect{})
		p.closed()
		wait.Until(t, "its end", func() bool { return r.registry.connected("script") == nil })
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
		reconnected := func(id string) { // so long ago that the log names it again, and so often that 301 still count
			const ago = 11 * 60
			for range ago + 301 {
				r.reconnects.Count(reconnect.Client{ID: id, User: anyUser}, netip.Addr{}, r.now()-ago*1e9, 0, true)
			}
		}
		reconnected("alone")
		r.client("alone")
		first := r.client("both")
		reconnected("both")
		second := r.client("both")
		if d := expect[*packet.Disconnect](first); d.Code != packet.SessionTakenOver {
			t.Errorf("got %v, want SessionTakenOver", d.Code)
		}
		second.quiet()
		log := r.logs.String()
		if !strings.Contains(log, "replacing each other") || !strings.Contains(log, "one device that sleeps") ||
			!strings.Contains(log, "address="+second.c.LocalAddr().String()) ||
			!strings.Contains(log, "other="+first.c.LocalAddr().String()) {
			t.Errorf("want a warning about takeovers with both addresses and both causes, got the log:\n%s", log)
		}
		if n := r.Stats().Flapping; n != 1 { // "alone" has disconnected no other client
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
		r.reconnects.Count(reconnect.Client{ID: "both", User: anyUser}, netip.Addr{}, now, 0, true)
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
		_, _, wait := r.reconnects.Count(reconnect.Client{ID: "phone", User: r.userTag(user)}, netip.Addr{}, now, 2, true)
		return wait
	}
	for range 10 {
		come("bob")
	}
	if wait := come("bob"); wait != reconnect.TooOften {
		t.Errorf("bob waits %v", wait)
	}
	if wait := come("ada"); wait != 0 {
		t.Errorf("ada waits %v", wait)
	}
}
