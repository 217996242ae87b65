// Package histogram counts values, such as durations, in buckets. Each bound is higher than the last one by the eighth
// root of two, which is 9 %. These are the buckets of Prometheus' native histograms with schema 3. Any goroutine may
// count. On a hot path, collect values that belong to the same bucket and add them together.
package histogram

import (
	"math"
	"slices"
	"sync/atomic"
)

const (
	// Schema is the schema number of these buckets in Prometheus' native histograms.
	Schema = 3
	// PerOctave is the number of buckets between a value and its double.
	PerOctave = 1 << Schema

	octaves = 40
	// First is the key of the lowest bucket, which also counts all smaller values. For seconds its bound is a
	// microsecond.
	First = -20 * PerOctave
)

// A Histogram counts values between 2⁻²⁰ and 2²⁰. Values outside count in the nearest bucket. The zero value is empty.
type Histogram struct {
	buckets [octaves*PerOctave + 1]atomic.Uint64
	sum     atomic.Uint64 // the bits of a float64
}

// bounds are the upper bounds of the buckets between a half and one.
var bounds = [PerOctave]float64{0.5, 0.5452538663326288, 0.5946035575013605, 0.6484197773255048,
	0.7071067811865475, 0.7711054127039704, 0.8408964152537144, 0.9170040432046711}

// Key returns the index of the bucket that v belongs to. The upper bound of bucket k is 2^(k/8).
func Key(v float64) int {
	if !(v > 0) {
		return First
	}
	part, exp := math.Frexp(min(v, 1<<(octaves+First/PerOctave)))
	k := (exp - 1) * PerOctave
	for _, b := range bounds {
		if part <= b {
			break
		}
		k++
	}
	return min(max(k, First), First+octaves*PerOctave)
}

// Add counts n values that belong to the same bucket and have the given sum.
func (h *Histogram) Add(key int, n uint64, sum float64) {
	h.buckets[key-First].Add(n)
	for {
		old := h.sum.Load()
		if h.sum.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+sum)) {
			return
		}
	}
}

// Observe counts one value.
func (h *Histogram) Observe(v float64) { h.Add(Key(v), 1, v) }

// Snapshot is the content of a Histogram.
type Snapshot struct {
	Count   uint64
	Sum     float64
	Buckets []Bucket // the non-empty buckets, in ascending order
}

// Observe counts one value. A Snapshot is smaller but slower than a Histogram, and not safe for concurrent use.
func (s *Snapshot) Observe(v float64) {
	k := Key(v)
	i, found := slices.BinarySearchFunc(s.Buckets, k, func(b Bucket, k int) int { return b.Key - k })
	if !found {
		s.Buckets = slices.Insert(s.Buckets, i, Bucket{Key: k})
	}
	s.Buckets[i].N++
	s.Count++
	s.Sum += v
}

// Bucket is one bucket of a histogram. Its upper bound is 2^(Key/8), and N is its count, excluding lower buckets.
type Bucket struct {
	Key int
	N   uint64
}

// Snapshot returns the current content.
func (h *Histogram) Snapshot() Snapshot {
	s := Snapshot{Sum: math.Float64frombits(h.sum.Load())}
	for i := range h.buckets {
		if n := h.buckets[i].Load(); n > 0 {
			s.Count += n
			s.Buckets = append(s.Buckets, Bucket{First + i, n})
		}
	}
	return s
}
