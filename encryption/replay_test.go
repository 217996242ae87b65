package encryption

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestHistory compares the history with a set of all numbers. New messages are accepted in any order, and none twice.
func TestHistory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := newReplayGuard()
		received := map[uint64]bool{}
		for _, n := range rapid.SliceOfN(rapid.Uint64Max(5000), 1, 300).Draw(t, "numbers") {
			if got := x.accept(header{key: 1, sender: 2, counter: n}, "t", false, time.Now()); got == received[n] {
				t.Fatalf("accept of message %d = %t, want %t", n, got, !received[n])
			}
			received[n] = true
		}
	})
}

// TestHistoryIsBounded forgets the oldest numbers of each sender, which then count as received.
func TestHistoryIsBounded(t *testing.T) {
	need.Long(t)
	x := newReplayGuard()
	for n := range uint64(maxBlocks) {
		for sender := range uint32(2) {
			if !x.accept(header{sender: sender, counter: n * 64}, "t", false, time.Now()) {
				t.Fatalf("%d is new", n)
			}
		}
	}
	n := 0
	for _, s := range x.senders {
		n += len(s.blocks)
	}
	if n > maxBlocks || n != x.blocks || n < maxBlocks/4 {
		t.Errorf("%d blocks, counted as %d", n, x.blocks)
	}
	if x.accept(header{counter: 1}, "t", false, time.Now()) {
		t.Error("a number from before the memory is accepted")
	}
}

// TestRetainedOfSeveral refuses a retained message that another sender replaced, but not one that came at the same
// time.
func TestRetainedOfSeveral(t *testing.T) {
	x := newReplayGuard()
	now := time.Now()
	one := header{sender: 1, counter: 10}
	two := header{sender: 2, counter: 5}
	later := now.Add(2 * reorderSeconds * time.Second)
	for _, m := range []struct {
		name     string
		h        header
		retained bool
		at       time.Time
		want     bool
	}{
		{"the first", one, false, now, true},
		{"another at the same time", two, false, now, true},
		{"the first as retained", one, true, later, true},
		{"the replaced one", two, true, later, false},
		{"a newer one after the clock was set back", header{sender: 2, counter: 6}, false, now, true},
		{"the same as retained", header{sender: 2, counter: 6}, true, now, true},
		{"an older one of the same sender", two, true, now, false},
	} {
		if got := x.accept(m.h, "t", m.retained, m.at); got != m.want {
			t.Errorf("%s: accept = %t, want %t", m.name, got, m.want)
		}
	}
}

// TestRetainedOfForgottenWriter refuses a replaced retained message although so many senders have followed that its own
// is no longer among those of the topic. A sender that keeps writing stays among them.
func TestRetainedOfForgottenWriter(t *testing.T) {
	x := newReplayGuard()
	now := time.Now()
	for i := range uint32(2 * maxWriters) {
		now = now.Add(time.Second)
		steady := header{sender: 100, counter: uint64(i)}
		if !x.accept(steady, "t", false, now) || !x.accept(header{sender: i}, "t", false, now) || !x.accept(steady, "t", true, now) {
			t.Fatalf("a current message of round %d is refused", i)
		}
	}
	if x.accept(header{sender: 0}, "t", true, now) {
		t.Error("the first message is accepted again")
	}
}

// TestLiveAfterRetained refuses a retained message that comes again as a live one, also after a restart.
func TestLiveAfterRetained(t *testing.T) {
	_, all := group(t, "heater", "display")
	m := seal(t, all[0], "home/door", "open")
	file := t.TempDir() + "/received"
	for _, first := range []bool{true, false} {
		d := reopen(t, all[1])
		memory, err := d.Remember(file)
		if err != nil {
			t.Fatal(err)
		}
		if first {
			if _, err := d.Open("home/door", m, true); err != nil {
				t.Fatal(err)
			}
			d.Done("home/door", m, true)
		}
		if got, err := d.Open("home/door", m, false); !errors.Is(err, ErrReplay) {
			t.Errorf("first start: %t: got %q, %v, want ErrReplay", first, got, err)
		}
		if err := memory.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestQueueAfterRetained receives a retained message before the queued ones that led to it. The last one must come
// last.
func TestQueueAfterRetained(t *testing.T) {
	_, all := group(t, "heater", "display")
	var sealed [][]byte
	for _, text := range []string{"19", "20", "21"} {
		sealed = append(sealed, seal(t, all[0], "home/kitchen", text))
	}
	open := func(b []byte, retained bool, want string) {
		t.Helper()
		if got, err := all[1].Open("home/kitchen", b, retained); err != nil || string(got) != want {
			t.Errorf("%q, %v", got, err)
		}
	}
	open(sealed[2], true, "21")
	open(sealed[0], false, "19")
	open(sealed[1], false, "20")
	open(sealed[2], false, "21")
	if got, err := all[1].Open("home/kitchen", sealed[2], false); !errors.Is(err, ErrReplay) {
		t.Errorf("a replay: %q, %v", got, err)
	}
}
