package reserve

import "testing"

// sender is a Client that counts how often it was told to continue.
type sender struct{ woken int }

func (s *sender) MemoryFree() { s.woken++ }

const budget = 100

// packets is a Packets with a fixed budget, and a time that the test sets.
type packets struct {
	Packets[*sender]
	now int64
}

// admitted returns a new client whose packet has to get memory at once.
func (r *packets) admitted(t *testing.T, size int) *sender {
	t.Helper()
	c := new(sender)
	if !r.Reserve(c, size, 0, budget, r.now) {
		t.Fatalf("a packet of %d bytes waits, want it to get memory", size)
	}
	return c
}

// queued returns a new client whose packet has to wait.
func (r *packets) queued(t *testing.T, size int) *sender {
	t.Helper()
	c := new(sender)
	if r.Reserve(c, size, 0, budget, r.now) {
		t.Fatalf("a packet of %d bytes got memory, want it to wait", size)
	}
	return c
}

func TestPacketsStayWithinTheBudget(t *testing.T) {
	var r packets
	r.admitted(t, budget-1)
	r.admitted(t, 1)
	r.queued(t, 1)
}

func TestSinglePacketMayExceedTheBudget(t *testing.T) {
	var r packets
	r.admitted(t, 2*budget)
	r.queued(t, 1)
}

func TestSmallPacketDoesNotOvertake(t *testing.T) {
	var r packets
	first := r.admitted(t, budget/4)
	second := r.admitted(t, budget/4)
	large := r.queued(t, budget-1)
	small := r.queued(t, 1)
	r.Release(first, budget, r.now)
	if large.woken != 0 || small.woken != 0 {
		t.Errorf("without room for the large packet: woken %d and %d times, want never", large.woken, small.woken)
	}
	r.Release(second, budget, r.now)
	if large.woken != 1 || small.woken != 1 {
		t.Errorf("with room for both: woken %d and %d times, want once each", large.woken, small.woken)
	}
}

func TestReleaseEndsAWait(t *testing.T) {
	var r packets
	r.admitted(t, 1)
	gone := r.queued(t, budget)
	next := r.queued(t, 1)
	r.Release(gone, budget, r.now)
	if gone.woken != 0 || next.woken != 1 {
		t.Errorf("woken %d and %d times, want only the second client", gone.woken, next.woken)
	}
	if arriving, waiting := r.Usage(); arriving != 2 || waiting != 0 {
		t.Errorf("%d packets arrive and %d wait, want 2 and 0", arriving, waiting)
	}
}

func TestSlowest(t *testing.T) {
	const size = budget / 2
	var r packets
	slow := r.admitted(t, size)
	quick := r.admitted(t, size)
	r.Reserve(quick, size, size-1, budget, r.now)
	expect := func(when string, want *sender) {
		t.Helper()
		if got, found := r.Slowest(r.now); got != want || found != (want != nil) {
			t.Errorf("%s: got %p, %t, want %p", when, got, found, want)
		}
	}
	r.now += slowAfter
	expect("while no client waits", nil)
	r.queued(t, size)
	r.queued(t, size)
	expect("after a short wait", nil)
	r.now += slowAfter
	expect("after a long wait", slow)
	r.Release(slow, budget, r.now)
	expect("beside a packet that has just got memory", quick)
	r.Arrived(quick)
	expect("when the old packet is complete", nil)
}
