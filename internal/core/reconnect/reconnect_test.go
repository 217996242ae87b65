package reconnect

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestVisits(t *testing.T) {
	t.Parallel()
	var v Limiter
	a := netip.MustParseAddr("192.0.2.1")
	b := netip.MustParseAddr("192.0.2.2")
	now := int64(1e18)
	for i := range 1000 { // once per second is never too often
		if _, log, wait := v.Count(Client{ID: "calm"}, a, now+int64(i)*1e9, 300, true); log || wait > 0 {
			t.Fatalf("connection %d: got log %t and wait %v, want neither", i, log, wait)
		}
	}
	logged := 0
	waits := 0
	for i := range 400 {
		before, log, wait := v.Count(Client{ID: "often"}, []netip.Addr{a, b}[i%2], now, 300, true)
		if log {
			logged++
			if before != []netip.Addr{b, a}[i%2] {
				t.Errorf("before from %v", before)
			}
		}
		if wait > 0 {
			waits++
		}
	}
	refused := 0
	for range 400 {
		if _, _, wait := v.Count(Client{ID: "often"}, a, now, 300, true); wait == TooOften {
			refused++
		}
	}
	if refused < 180 || refused > 200 {
		t.Errorf("refused %d times", refused)
	}
	if _, _, wait := v.Count(Client{ID: "often"}, a, now+1e9, 300, true); wait == TooOften { // refusals do not count
		t.Error("refused after a second")
	}
	if logged != 1 || waits < 90 || waits > 100 {
		t.Errorf("logged %d times, waited %d times", logged, waits)
	}
	if _, _, wait := v.Count(Client{ID: "often"}, a, now+int64(time.Hour), 300, true); wait != 0 {
		t.Errorf("after an hour it waits %v", wait)
	}
	for i := range 3 * maxHistories {
		v.Count(Client{ID: fmt.Sprint(i)}, a, now+int64(time.Hour), 300, true)
	}
	if n := len(v.histories); n > maxHistories {
		t.Errorf("%d are remembered", n)
	}
}

// TestTakeoversOfTwoDevices checks that two devices with one identifier are found whatever their reconnect delay is,
// and that a device that replaces its own connection now and then is not.
func TestTakeoversOfTwoDevices(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		every time.Duration
		want  []int // takeovers in each log line within two hours
	}{
		{time.Second, []int{4, 3660}}, {5 * time.Second, []int{4, 732}}, {10 * time.Second, []int{4, 366}},
		{2 * time.Minute, []int{4, 31}}, {5 * time.Minute, nil},
	} {
		var o Takeovers
		var told []int
		for now, began := time.Now(), time.Now(); now.Sub(began) < 2*time.Hour; now = now.Add(x.every) {
			if n := o.Add(HashedClient{ID: 1}, now, false); n > 0 {
				told = append(told, n)
			}
		}
		if !slices.Equal(told, x.want) {
			t.Errorf("every %v: told of %v takeovers, want %v", x.every, told, x.want)
		}
	}
	var o Takeovers
	for i := range 3 * maxTakeovers {
		o.Add(HashedClient{ID: uint64(i)}, time.Now(), false)
	}
	if n := len(o.all); n > maxTakeovers {
		t.Errorf("%d are remembered", n)
	}
}
