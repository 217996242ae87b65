package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestLimitReachesAbsentSessions lowers MaxSessionExpiry while clients are away.
func TestLimitReachesAbsentSessions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := Options{IO: "goroutine", NoListeners: true, SysInterval: -1}
		b, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { b.Serve(ctx); close(done) }()
		defer func() { cancel(); <-done }()
		leave := func(id string, forward bool) {
			s := b.registry.acquire(id, &conn{})
			s.forward = forward
			s.expiry.Store(neverExpires)
			b.startAway(s, b.now())
			b.registry.release(s, false)
		}
		expectAfter := func(limit uint32, wait time.Duration, want int) {
			t.Helper()
			o.MaxSessionExpiry = limit
			if _, _, err := b.Reload(o); err != nil {
				t.Fatal(err)
			}
			time.Sleep(wait)
			synctest.Wait()
			if got := b.directory.count(); got != want {
				t.Errorf("with the limit %d: %d sessions, want %d", limit, got, want)
			}
		}
		leave("old", false)
		leave("forward", true)
		time.Sleep(10 * time.Minute)
		leave("young", false)
		expectAfter(300, 0, 2)
		expectAfter(0, 10*time.Minute, 2) // the limit that has gone has left no trace
		expectAfter(900, 4*time.Minute, 2)
		expectAfter(900, 2*time.Minute, 1)
	})
}
