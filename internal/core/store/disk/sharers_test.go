package disk

import (
	"math/rand/v2"
	"testing"
)

func TestSharersKnowTheLastTarget(t *testing.T) {
	var s sharers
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
		if want := left[lsn] > 0; s.has(lsn) != want || s.remove(lsn) != want {
			t.Fatalf("message %d is miscounted with %d targets left", lsn, left[lsn])
		}
	}
	if len(s) > 0 {
		t.Errorf("%d pages are left", len(s))
	}
}
