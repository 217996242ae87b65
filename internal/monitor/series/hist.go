package series

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"
)

// Accuracy is the maximum relative error of values returned by a Hist.
const Accuracy = 0.01

// gamma is the growth factor from one bucket to the next. It is chosen so that the middle of a bucket is within
// Accuracy of every value in the bucket.
const gamma = (1 + Accuracy) / (1 - Accuracy)

// lastBucket is the highest bucket index. It corresponds to about 40 days in microseconds, and also takes all larger
// values.
const lastBucket = 1450

var logGamma = math.Log(gamma)

// Hist is a histogram of non-negative integers, such as durations in microseconds. Merging histograms loses no
// accuracy. The zero value is an empty histogram.
type Hist struct {
	buckets []bucket // sorted, without empty ones
}

type bucket struct {
	at uint16
	n  uint32
}

// AddDuration adds a duration in microseconds.
func (h *Hist) AddDuration(d time.Duration) { h.Add(d.Microseconds()) }

// Add adds a value.
func (h *Hist) Add(v int64) {
	at := bucketOf(v)
	i, found := slices.BinarySearchFunc(h.buckets, at, func(b bucket, at uint16) int { return int(b.at) - int(at) })
	if !found {
		h.buckets = slices.Insert(h.buckets, i, bucket{at: at})
	}
	h.buckets[i].n += min(1, math.MaxUint32-h.buckets[i].n)
}

func bucketOf(v int64) uint16 {
	if v <= 1 {
		return uint16(max(v, 0)) // exact buckets for 0 and 1
	}
	return uint16(min(1+int(math.Ceil(math.Log(float64(v))/logGamma)), lastBucket))
}

// value returns the middle of a bucket.
func value(at uint16) float64 {
	if at <= 1 {
		return float64(at)
	}
	return 2 * math.Exp(float64(at-1)*logGamma) / (gamma + 1)
}

// Merge adds the values in o.
func (h *Hist) Merge(o *Hist) {
	i := 0 // both are sorted
	for k, b := range o.buckets {
		for i < len(h.buckets) && h.buckets[i].at < b.at {
			i++
		}
		if i == len(h.buckets) {
			h.buckets = append(h.buckets, o.buckets[k:]...)
			return
		}
		if h.buckets[i].at != b.at {
			h.buckets = slices.Insert(h.buckets, i, bucket{at: b.at})
		}
		h.buckets[i].n += min(b.n, math.MaxUint32-h.buckets[i].n)
	}
}

// Count returns the number of values.
func (h *Hist) Count() (n uint64) {
	for _, b := range h.buckets {
		n += uint64(b.n)
	}
	return n
}

// Quantile returns the value with the rank ceil(q*n), where 0 <= q <= 1, or 0 if the histogram is empty.
func (h *Hist) Quantile(q float64) float64 {
	rank := uint64(math.Ceil(q * float64(h.Count())))
	for _, b := range h.buckets {
		if uint64(b.n) >= rank {
			return value(b.at)
		}
		rank -= uint64(b.n)
	}
	return 0
}

// Duration returns a quantile as duration.
func (h *Hist) Duration(q float64) time.Duration {
	return time.Duration(h.Quantile(q) * float64(time.Microsecond))
}

// Above returns the number of values greater than v. Values in the bucket of v do not count.
func (h *Hist) Above(v int64) (n uint64) {
	for _, b := range h.buckets {
		if b.at > bucketOf(v) {
			n += uint64(b.n)
		}
	}
	return n
}

// Split counts the values in the ranges that the ascending limits define. Element i of the result counts the values
// above limits[i-1] and up to limits[i]. The last element also counts all larger values.
func (h *Hist) Split(limits []int64) []uint64 {
	all := make([]uint64, len(limits))
	i := 0
	for _, b := range h.buckets {
		for i < len(limits)-1 && value(b.at) > float64(limits[i]) {
			i++
		}
		if len(all) > 0 {
			all[i] += uint64(b.n)
		}
	}
	return all
}

// Mean returns the mean, or 0 if the histogram is empty.
func (h *Hist) Mean() float64 { return h.average(func(v float64) float64 { return v }) }

// Deviation returns the standard deviation, or 0 if the histogram is empty.
func (h *Hist) Deviation() float64 {
	mean := h.Mean()
	return math.Sqrt(h.average(func(v float64) float64 { return (v - mean) * (v - mean) }))
}

// average returns the mean of f over all values, or 0 if there are none.
func (h *Hist) average(f func(float64) float64) float64 {
	sum := 0.0
	for _, b := range h.buckets {
		sum += float64(b.n) * f(value(b.at))
	}
	return sum / float64(max(h.Count(), 1))
}

// append appends the encoded histogram to b. A sparse histogram is encoded value by value, and a dense histogram as
// pairs of bucket and count.
//
// The parameter before is the lowest bucket index of the previous histogram. The lowest index of h is stored as the
// difference from that index, because durations change little from minute to minute.
func (h *Hist) append(b []byte, before uint16) []byte {
	n := h.Count()
	last := int64(before)
	pairs := n > 2*uint64(len(h.buckets))
	form := uint64(0)
	if pairs {
		n = uint64(len(h.buckets))
		form = 1
	}
	b = binary.AppendUvarint(b, n<<1|form)
	first := true
	step := func(at uint16) {
		if d := int64(at) - last; first {
			b = binary.AppendVarint(b, d)
		} else {
			b = binary.AppendUvarint(b, uint64(d))
		}
		first = false
		last = int64(at)
	}
	for _, x := range h.buckets {
		if pairs {
			step(x.at)
			b = binary.AppendUvarint(b, uint64(x.n))
			continue
		}
		for range x.n {
			step(x.at)
		}
	}
	return b
}

var errShort = errors.New("the histogram is incomplete or damaged")

// parse decodes the result of append and returns the remaining bytes.
func (h *Hist) parse(b []byte, before uint16) (rest []byte, err error) {
	r := reader{b: b}
	head := r.uvarint()
	if head>>1 > uint64(len(b)) { // each value takes at least one byte
		return nil, errShort
	}
	last := int64(before)
	for i := range head >> 1 {
		if i == 0 {
			last += r.varint()
		} else {
			last += int64(min(r.uvarint(), lastBucket+1))
		}
		n := uint64(1)
		if head&1 == 1 {
			n = r.uvarint()
		}
		validBucket := last >= 0 && last <= lastBucket
		validCount := n > 0 && n <= math.MaxUint32
		if r.bad || !validBucket || !validCount {
			return nil, errShort
		}
		if k := len(h.buckets); k > 0 && h.buckets[k-1].at == uint16(last) {
			h.buckets[k-1].n += uint32(n)
			continue
		}
		h.buckets = append(h.buckets, bucket{uint16(last), uint32(n)})
	}
	if r.bad {
		return nil, errShort
	}
	return r.b, nil
}

// first returns the index of the lowest bucket, or the argument if the histogram is empty. The next histogram in a
// column is encoded relative to this index.
func (h *Hist) first(before uint16) uint16 {
	if len(h.buckets) == 0 {
		return before
	}
	return h.buckets[0].at
}

// reader decodes numbers and texts. After an error, bad is true and all values are zero.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || r.bad {
		r.bad = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1) // the zigzag encoding of binary.AppendVarint
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) bytes(n uint64) []byte {
	if r.bad || n > uint64(len(r.b)) {
		r.bad = true
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) text() string { return string(r.bytes(r.uvarint())) }

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
