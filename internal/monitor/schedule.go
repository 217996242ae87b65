package monitor

import (
	"hash/fnv"
	"math/bits"
	"slices"
	"time"

	"github.com/robfig/cron/v3"
)

// schedule computes when a probe is due. The times are deterministic: they do not change after a restart, and two
// monitors at the same location compute the same times.
type schedule struct {
	every  time.Duration // 0 if cron is used
	cron   cron.Schedule
	shift  time.Duration // offset within the interval, so that probes do not run at the same time
	jitter time.Duration // maximum additional delay of each run
	seed   uint64
}

// newSchedule creates the schedule of the named probe. The runs are offset by a hash of the name, so that probes with
// the same interval do not all start together.
func newSchedule(name string, every time.Duration, c cron.Schedule, jitter time.Duration) schedule {
	s := schedule{every: every, cron: c, jitter: jitter, seed: hash(name)}
	if every > 0 {
		s.shift = time.Duration(s.seed % uint64(every)).Truncate(time.Microsecond)
	}
	return s
}

func hash(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // never fails
	return mix(h.Sum64())
}

// mix is the splitmix64 hash function. It maps similar inputs to evenly spread outputs.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// next returns the first time after t at which the probe is due, or zero if there is none.
func (s schedule) next(t time.Time) time.Time {
	t = t.UTC().Round(0)
	if s.every == 0 {
		at := s.cron.Next(t.Add(-s.jitter))
		for ; !at.IsZero(); at = s.cron.Next(at) {
			if due := at.Add(s.late(at)); due.After(t) {
				return due
			}
		}
		return at
	}
	i := (t.UnixNano() - int64(s.shift)) / int64(s.every)
	for ; ; i++ {
		at := time.Unix(0, i*int64(s.every)+int64(s.shift)).UTC()
		if due := at.Add(s.late(at)); due.After(t) {
			return due
		}
	}
}

// longestGap returns the longest time that three consecutive intervals of the schedule can span. For a cron expression
// it examines the next 1000 runs, and returns 0 if there are fewer than four.
func (s schedule) longestGap(now time.Time) (longest time.Duration) {
	if s.every > 0 {
		return 3 * s.every
	}
	var last [3]time.Time
	at := s.next(now)
	for i := 0; i < 1000 && !at.IsZero(); i++ {
		if oldest := last[i%3]; !oldest.IsZero() {
			longest = max(longest, at.Sub(oldest))
		}
		last[i%3] = at
		at = s.next(at)
	}
	return longest
}

// late returns the jitter of one run.
func (s schedule) late(at time.Time) time.Duration {
	if s.jitter <= 0 {
		return 0
	}
	return time.Duration(mix(s.seed^uint64(at.UnixNano())) % uint64(s.jitter)).Truncate(time.Microsecond)
}

// queue is a heap of jobs (container/heap), ordered by the next run.
type queue []*job

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q queue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)        { *q = append(*q, x.(*job)) }

func (q *queue) Pop() any {
	last := len(*q) - 1
	j := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return j
}

// golden is the fractional part of the golden ratio, in units of 2^-64. For any n, its first n multiples (modulo 1) are
// spread almost evenly between 0 and 1.
const golden = 0x9E3779B97F4A7C15

// spreadFraction staggers the runs of different locations. It returns a location's delay as a fraction of the probe
// interval, in units of 2^-64.
//
// The fraction depends only on the location's index in the places slice, so appending a location does not shift the
// others. For an unlisted location, the fraction is a hash of the name.
func spreadFraction(places []string, location string) uint64 {
	if len(places) == 0 {
		return 0
	}
	if i := slices.Index(places, location); i >= 0 {
		return uint64(i) * golden
	}
	return hash(location)
}

// delayedBy returns the schedule delayed by a fraction of its interval, given in units of 2^-64. Cron schedules do not
// change.
func (s schedule) delayedBy(part uint64) schedule {
	if s.every > 0 {
		later, _ := bits.Mul64(part, uint64(s.every))
		s.shift = (s.shift + time.Duration(later).Truncate(time.Microsecond)) % s.every
	}
	return s
}
