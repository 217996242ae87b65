package disk

import (
	"math/rand/v2"
	"testing"
)

func TestCountsKnowTheLastTarget(t *testing.T) {
	var s counts
	var targets []uint64
	left := map[uint64]int{}
	for lsn := uint64(1); lsn < 3*pageNumbers; lsn += 5 {
		n := 1 + int(lsn%3)
		if lsn == 101 {
			n = 70_000 // more than one entry counts
		}
		s.add(lsn, n-1)
		left[lsn] = n
		for range n {
			targets = append(targets, lsn)
		}
	}
	for _, i := range rand.New(rand.NewPCG(1, 0)).Perm(len(targets)) {
		lsn := targets[i]
		left[lsn]--
		if s.of(lsn) != left[lsn] || s.take(lsn, 1) != min(left[lsn], 1) {
			t.Fatalf("message %d is miscounted with %d targets left", lsn, left[lsn])
		}
	}
	s.add(3*pageNumbers, 200_000)
	if got := s.take(3*pageNumbers, 300_000); got != 200_000 {
		t.Errorf("took %d of 200,000", got)
	}
	if len(s) > 0 {
		t.Errorf("%d pages are left", len(s))
	}
}
