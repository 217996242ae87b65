package metrics

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	dto "github.com/prometheus/client_model/go"
	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
)

// Both forms of a histogram have the broker's counts.
func TestHistogramForms(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h histogram.Histogram
		values := rapid.SliceOf(rapid.Float64Range(0, 30)).Draw(t, "values")
		for _, v := range values {
			h.Observe(v)
		}
		want := h.Snapshot()
		m := histogramMetric{h: want, octaves: Octaves{-3, 3}}
		var out dto.Metric
		if err := m.Write(&out); err != nil {
			t.Fatal(err)
		}
		x := out.Histogram
		for _, b := range x.Bucket {
			n := uint64(0)
			for _, v := range values {
				if v <= b.GetUpperBound() {
					n++
				}
			}
			if b.GetCumulativeCount() != n {
				t.Fatalf("%d values up to %g, want %d", b.GetCumulativeCount(), b.GetUpperBound(), n)
			}
		}
		got := histogram.Snapshot{Sum: x.GetSampleSum(), Count: x.GetZeroCount()}
		if x.GetZeroCount() > 0 {
			got.Buckets = append(got.Buckets, histogram.Bucket{Key: histogram.First, N: x.GetZeroCount()})
		}
		key := int32(0)
		n := int64(0)
		deltas := x.PositiveDelta
		for _, s := range x.PositiveSpan {
			key += s.GetOffset()
			for range s.GetLength() {
				n += deltas[0]
				deltas = deltas[1:]
				got.Buckets = append(got.Buckets, histogram.Bucket{Key: int(key), N: uint64(n)})
				got.Count += uint64(n)
				key++
			}
		}
		if d := cmp.Diff(want, got); d != "" || len(deltas) > 0 || x.GetZeroThreshold() != math.Ldexp(1, -20) {
			t.Fatalf("the native buckets differ (-want +got):\n%s", d)
		}
	})
}
