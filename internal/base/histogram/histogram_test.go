package histogram

import (
	"math"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestKey checks that each value is between the bounds of its bucket.
func TestKey(t *testing.T) {
	bound := func(k int) float64 { return math.Exp2(float64(k) / PerOctave) }
	rapid.Check(t, func(t *rapid.T) {
		v := math.Exp2(rapid.Float64Range(-20, 20).Draw(t, "exponent"))
		const ulps = 1 + 1e-12 // because Exp2 rounds
		if k := Key(v); v > bound(k)*ulps || v*ulps < bound(k-1) {
			t.Fatalf("%g has key %d, which is from %g to %g", v, k, bound(k-1), bound(k))
		}
	})
	for _, x := range []struct {
		v    float64
		want int
	}{{1, 0}, {2, 8}, {0.5, -8}, {0.25, -16}, {1.0001, 1}, {3, 13}, {0, First}, {-1, First}, {math.NaN(), First},
		{1e-30, First}, {1e30, 160}, {math.Inf(1), 160}} {
		if got := Key(x.v); got != x.want {
			t.Errorf("Key(%g) is %d, want %d", x.v, got, x.want)
		}
	}
}

func TestConcurrentSnapshot(t *testing.T) {
	var h Histogram
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 1000 {
				h.Observe(0.5)
				h.Add(Key(4), 2, 8)
			}
		})
	}
	wg.Wait()
	want := Snapshot{Count: 12000, Sum: 4000*0.5 + 4000*8, Buckets: []Bucket{{-8, 4000}, {16, 8000}}}
	if diff := cmp.Diff(want, h.Snapshot()); diff != "" {
		t.Errorf("snapshot differs (-want +got):\n%s", diff)
	}
}

// TestConcurrentSnapshotObserves checks that a Snapshot counts values in the same buckets as a Histogram.
func TestConcurrentSnapshotObserves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h Histogram
		var s Snapshot
		for _, v := range rapid.SliceOf(rapid.Float64Range(-1, 1000)).Draw(t, "values") {
			h.Observe(v)
			s.Observe(v)
		}
		if diff := cmp.Diff(h.Snapshot(), s); diff != "" {
			t.Errorf("Snapshot.Observe differs from Histogram.Observe (-want +got):\n%s", diff)
		}
	})
}
