package disk

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestPushedOutAtOnce publishes to several sessions while all queues together are full, so that the message pushes
// itself out of the first queues. The other sessions must get it, the publisher an answer, and it must be counted once.
func TestPushedOutAtOnce(t *testing.T) {
	fs := vfs.NewMem()
	lost := map[string]int{}
	o := Options{Dir: "data", FS: fs, Limits: session.Limits{TotalMessages: 2}, OnDrop: func(id string, m *packet.Publish, _ store.Reason) {
		if m == nil {
			t.Errorf("%s has lost something that is not known", id)
		}
		lost[id]++
	}}
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { shut(e) }()
	var to []store.Target
	for _, id := range []string{"a", "b", "c", "d"} {
		to = append(to, store.Target{To: claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 100}).s, QoS: 1})
	}
	for range 3 {
		must(t, func(c store.Completer) (bool, error) {
			return e.Publish(message(t, "t", strings.Repeat("x", 2000), 1, false), to, store.Inbound{}, c, 0)
		})
	}
	if s := e.Stats(); s.Queued != 2 || s.Dropped != 10 {
		t.Errorf("%d wait and %d are dropped, want 2 and 10", s.Queued, s.Dropped)
	}
	got := 0
	buf := make([]store.Delivery, 4)
	for _, x := range to {
		n, _ := next(x.To, buf, 0)
		for _, d := range buf[:n] {
			got++
			x.To.Ack(d.LSN)
		}
	}
	if got != 2 {
		t.Errorf("%d are delivered, want 2", got)
	}
	must(t, func(c store.Completer) (bool, error) { return to[0].To.Detach(100, false, c, 0), nil })
	e.mu.Lock()
	live := int64(0)
	for _, s := range e.segments {
		live += s.live
	}
	e.mu.Unlock()
	if live != 0 {
		t.Errorf("%d targets count as not finished", live)
	}
	shut(e)
	e = open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	if s := e.Stats(); s.Queued != 0 {
		t.Errorf("%d come back", s.Queued)
	}
}

// TestPushedOutBySelf publishes a message that a session gets twice, with room for one. It pushes itself out, and the
// publisher must get an answer.
func TestPushedOutBySelf(t *testing.T) {
	e, err := Open(Options{Dir: "data", FS: vfs.NewMem(), Limits: session.Limits{TotalBytes: 3000}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { shut(e) }()
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s
	big := message(t, "t", strings.Repeat("x", 2000), 1, false)
	for range 3 {
		must(t, func(c store.Completer) (bool, error) {
			return e.Publish(big, []store.Target{{To: a, QoS: 1}, {To: a, QoS: 1, SubID: 7}}, store.Inbound{}, c, 0)
		})
	}
	buf := make([]store.Delivery, 4)
	if n, _ := next(a, buf, 0); n != 1 || buf[0].SubID != 7 {
		t.Errorf("%d are delivered, want the last one", n)
	}
}

// TestCachesFollowTheBudget checks that a small budget bounds the caches, and that releasing them loses no message.
func TestCachesFollowTheBudget(t *testing.T) {
	e := openWithLimitedSpace(t, vfs.NewMem(), Options{Memory: 32 << 20})
	s := claim(t, e, store.ClaimRequest{ClientID: "s", Expiry: 100}).s
	for range 40 {
		if err := e.push(t, message(t, "t", string(make([]byte, 100_000)), 1, false), s); err != nil {
			t.Fatal(err)
		}
	}
	cached := func() int64 {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.recentN
	}
	if n := cached() + e.cache.MaxSize(); cached() == 0 || n > 3<<20 {
		t.Errorf("the caches take %d bytes, want at most 3 MiB", n)
	}
	e.mu.Lock()
	if e.inMemory(e.lsn) != nil {
		t.Error("the end of a queue that is longer than the cache is in memory")
	}
	e.mu.Unlock()
	if m := e.Oldest("s"); m == nil || e.Oldest("other") != nil {
		t.Errorf("the oldest message is %v", m)
	}
	e.ReleaseCaches()
	if cached() != 0 || e.Oldest("s") == nil {
		t.Errorf("%d bytes are cached after the release", cached())
	}
	if n := len(bodies(s)); n != 40 {
		t.Errorf("%d messages, want 40", n)
	}
}
