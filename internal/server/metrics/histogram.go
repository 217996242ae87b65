package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/histogram"
)

// Octaves is the range of a histogram's classic buckets, whose bounds are the powers of two from 2^From to 2^To.
// Classic buckets are for scrapers that request the text format.
type Octaves struct{ From, To int }

// Latency has the buckets for durations in this program: 122 µs to 16 s.
var Latency = Octaves{-13, 4}

// histogramMetric is a Prometheus histogram with both native and classic buckets. The broker counts in native buckets;
// every eighth boundary is also the boundary of a classic bucket.
type histogramMetric struct {
	desc    *prometheus.Desc
	labels  []*dto.LabelPair
	h       histogram.Snapshot
	octaves Octaves
}

// snapshot converts a histogram of the broker.
func snapshot(h broker.Histogram) histogram.Snapshot {
	s := histogram.Snapshot{Count: h.Count, Sum: h.Sum}
	for _, b := range h.Buckets {
		s.Buckets = append(s.Buckets, histogram.Bucket(b))
	}
	return s
}

// Desc implements prometheus.Metric.
func (m *histogramMetric) Desc() *prometheus.Desc { return m.desc }

// Write implements prometheus.Metric.
func (m *histogramMetric) Write(out *dto.Metric) error {
	x := &dto.Histogram{SampleCount: &m.h.Count, SampleSum: &m.h.Sum}
	m.classic(x)
	m.native(x)
	out.Label = m.labels
	out.Histogram = x
	return nil
}

func (m *histogramMetric) classic(x *dto.Histogram) {
	i := 0
	below := uint64(0)
	for o := m.octaves.From; o <= m.octaves.To; o++ {
		for ; i < len(m.h.Buckets) && m.h.Buckets[i].Key <= o*histogram.PerOctave; i++ {
			below += m.h.Buckets[i].N
		}
		x.Bucket = append(x.Bucket, &dto.Bucket{UpperBound: new(math.Ldexp(1, o)), CumulativeCount: new(below)})
	}
}

// native writes the native buckets as spans of adjacent buckets with delta-encoded counts. The lowest bucket becomes
// the zero bucket.
func (m *histogramMetric) native(x *dto.Histogram) {
	x.Schema = new(int32(histogram.Schema))
	x.ZeroThreshold = new(math.Ldexp(1, histogram.First/histogram.PerOctave))
	x.ZeroCount = new(uint64(0))
	next := 0        // the key after the previous bucket
	last := int64(0) // the count of the previous bucket
	for _, b := range m.h.Buckets {
		if b.Key == histogram.First {
			x.ZeroCount = &b.N
			continue
		}
		if n := len(x.PositiveSpan); n > 0 && b.Key == next {
			*x.PositiveSpan[n-1].Length++
		} else {
			x.PositiveSpan = append(x.PositiveSpan, &dto.BucketSpan{Offset: new(int32(b.Key - next)), Length: new(uint32(1))})
		}
		x.PositiveDelta = append(x.PositiveDelta, int64(b.N)-last)
		next = b.Key + 1
		last = int64(b.N)
	}
}
