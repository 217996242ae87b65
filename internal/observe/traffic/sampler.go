package traffic

import (
	"sync/atomic"
	"time"
)

// Sampler chooses which events are collected when there are too many. It may be used from any goroutine. The zero value
// collects every event.
type Sampler struct {
	every  atomic.Uint64 // one of so many is collected, a power of two; 0: all
	begin  atomic.Int64  // of the current interval, in nanoseconds
	chosen atomic.Int64  // in this interval
}

const (
	sampleInterval = 100 * time.Millisecond
	maxSampled     = 1000 // events in an interval
)

// Weight decides whether to collect an event. It returns the number of events that the sample represents, or 0 to skip
// the event. random is any random number, and clock returns nanoseconds.
func (s *Sampler) Weight(random uint64, clock func() int64) int {
	every := max(s.every.Load(), 1)
	if random&(every-1) != 0 {
		return 0
	}
	begin := s.begin.Load()
	now := clock()
	if now-begin >= int64(sampleInterval) || now < begin {
		s.nextInterval(begin, now, every)
	}
	chosen := s.chosen.Add(1)
	if chosen >= maxSampled {
		s.chosen.Store(0)
		s.Halve()
	}
	return int(every)
}

// nextInterval starts a new interval, unless another goroutine has already done so. It doubles the sampling rate if the
// last interval was quiet.
func (s *Sampler) nextInterval(begin, now int64, every uint64) {
	if !s.begin.CompareAndSwap(begin, now) {
		return
	}
	chosen := s.chosen.Swap(0)
	if chosen < maxSampled/4 && every > 1 {
		s.every.Store(every / 2)
	}
}

// Halve makes the Sampler choose half as many events.
func (s *Sampler) Halve() { s.every.Store(min(2*max(s.every.Load(), 1), 1<<20)) }

// Every returns n if about one in n events is collected. It returns 1 if all events are collected.
func (s *Sampler) Every() int { return int(max(s.every.Load(), 1)) }
