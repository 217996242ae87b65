package load

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// The range of the latency histograms, in nanoseconds. Their resolution is three significant digits, but no finer than
// 64 ns.
const (
	shortest = 100
	longest  = int64(time.Hour)
)

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(shortest, longest, 3) }

// Times holds two latency histograms for the same messages. Corrected measures from the time when a message was
// scheduled to be sent, and Raw from the time when it was actually passed to the client. The two differ only in a load
// with a fixed rate.
type Times struct {
	Corrected, Raw *hdrhistogram.Histogram
}

func newTimes() Times { return Times{Corrected: newHistogram(), Raw: newHistogram()} }

// Merge adds the values in o.
func (t Times) Merge(o Times) {
	t.Corrected.Merge(o.Corrected)
	t.Raw.Merge(o.Raw)
}

// Count returns the number of values.
func (t Times) Count() int64 { return t.Corrected.TotalCount() }

// Quantiles contains the latencies at Percentiles in nanoseconds.
type Quantiles struct {
	Count int64
	At    [7]int64
}

func quantiles(h *hdrhistogram.Histogram) (q Quantiles) {
	if q.Count = h.TotalCount(); q.Count > 0 {
		for i, p := range Percentiles() {
			q.At[i] = h.ValueAtPercentile(p)
		}
	}
	return q
}

// recorder collects latencies from many goroutines and returns them by interval. Clients share a few histograms,
// because each takes about 200 KB.
type recorder struct {
	parts []part
	open  bool // corrected and raw differ
	last  Times
	total Times
}

type part struct {
	mu  sync.Mutex
	now Times // since the last collect
	_   [32]byte
}

func newRecorder(parts int, open bool) *recorder {
	r := &recorder{parts: make([]part, parts), open: open, last: newTimes(), total: newTimes()}
	for i := range r.parts {
		r.parts[i].now.Corrected = newHistogram()
		if open {
			r.parts[i].now.Raw = newHistogram()
		}
	}
	return r
}

// add records the same latency for n messages. The parameter at selects which of the recorder's histograms to use.
// Latencies are capped at one hour.
func (r *recorder) add(at, n int, corrected, raw int64) {
	p := &r.parts[at%len(r.parts)]
	corrected = min(max(corrected, 1), longest)
	raw = min(max(raw, 1), longest)
	p.mu.Lock()
	_ = p.now.Corrected.RecordValues(corrected, int64(n)) // it is within the range
	if r.open {
		_ = p.now.Raw.RecordValues(raw, int64(n))
	}
	p.mu.Unlock()
}

// collect returns the latencies since the last call and adds them to the total.
func (r *recorder) collect() (corrected, raw Quantiles) {
	r.last.Corrected.Reset()
	r.last.Raw.Reset()
	for i := range r.parts {
		p := &r.parts[i]
		p.mu.Lock()
		if p.now.Corrected.TotalCount() > 0 {
			r.last.Corrected.Merge(p.now.Corrected)
			p.now.Corrected.Reset()
			if r.open {
				r.last.Raw.Merge(p.now.Raw)
				p.now.Raw.Reset()
			}
		}
		p.mu.Unlock()
	}
	corrected = quantiles(r.last.Corrected)
	raw = corrected
	r.total.Corrected.Merge(r.last.Corrected)
	if r.open {
		raw = quantiles(r.last.Raw)
		r.total.Raw.Merge(r.last.Raw)
	} else {
		r.total.Raw = r.total.Corrected
	}
	return corrected, raw
}
