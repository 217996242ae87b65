package disk

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestIdleSpace checks that the space of acknowledged large messages is freed even if no new messages arrive.
func TestIdleSpace(t *testing.T) {
	need.Long(t)
	t.Parallel() // it waits for seconds
	dir := t.TempDir()
	e, err := Open(Options{Dir: dir, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	const n, size = 34, 500_000 // a segment
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	y := &tally{open: n}
	payload := make([]byte, size)
	for i := range n {
		rand.Read(payload)
		if _, err := e.Publish(message(t, "t", string(payload), 1, false), []store.Target{{To: a.s, QoS: 1}},
			store.Inbound{}, y, uint64(i)); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "all are on the disk", func() bool { _, open := y.count(); return open == 0 })
	if got := used(t, dir); got < n*size {
		t.Errorf("%d bytes are used", got)
	}
	if got := takeAll(a.s); got != n {
		t.Errorf("%d messages came", got)
	}
	wait.Until(t, "the room is free", func() bool { return length(t, dir) < size })
}

// length returns the total size of the tables in a directory, which may change meanwhile.
func length(t *testing.T, dir string) (n int64) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".sst") {
			continue // logs are reused
		}
		if fi, err := f.Info(); err == nil {
			n += fi.Size()
		}
	}
	return n
}

// TestSegmentSize checks that a few large messages end a segment, also after a restart.
func TestSegmentSize(t *testing.T) {
	need.Long(t)
	dir := t.TempDir()
	e, err := Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	m := message(t, "t", string(make([]byte, segBytes/4)), 1, false)
	for range 12 {
		if err := e.push(t, m, a.s); err != nil {
			t.Fatal(err)
		}
	}
	segments := func() int {
		e.mu.Lock()
		defer e.mu.Unlock()
		return len(e.segments)
	}
	if n := segments(); n < 3 || n > 4 {
		t.Errorf("got %d segments, want 3 or 4", n)
	}
	shut(e)
	if e, err = Open(Options{Dir: dir}); err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	if n := segments(); n < 3 || n > 4 {
		t.Errorf("%d segments after a restart", n)
	}
}
