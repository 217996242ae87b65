// Package trends keeps the figures of a broker by minute, for charts over an hour, a day and a month.
//
// Keeper.Take gets a snapshot of the broker's counters every few seconds and adds them up to minutes. Keeper.Read
// returns them in steps of any length. A month takes about 2 MB, in a bbolt database (store.go) or in memory.
package trends

import (
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// Value identifies one of the metrics that are recorded for each minute. It is an index into a Row.
type Value int

// Values. Their order is part of the stored format: add new ones at the end.
const (
	Clients       Value = iota // connected clients
	Received                   // messages per second
	Sent                       // messages per second
	BytesReceived              // per second
	BytesSent                  // per second
	Dropped                    // messages, the number in the step
	Waiting                    // messages in queues
	Retained                   // messages
	Refused                    // connections, the number in the step
	Delivery                   // 95th percentile of the time until a message was sent on, in milliseconds
	Storage                    // 95th percentile of the time that the disk needed, in milliseconds
	Memory                     // bytes
	Values
)

// summed reports whether v is aggregated over time by its sum instead of its mean.
func (v Value) summed() bool { return v == Dropped || v == Refused }

// worst reports whether v is aggregated over time by its maximum instead of its mean.
func (v Value) worst() bool { return v == Delivery || v == Storage || v == Waiting }

// Row holds all values for one interval. A value that was not measured is NaN.
type Row [Values]float64

func unmeasured() (r Row) {
	for i := range r {
		r[i] = math.NaN()
	}
	return r
}

// How long figures are kept, and how often they are written to the disk.
const (
	Kept       = 31 * 24 * time.Hour
	writeEvery = 5 * time.Minute
)

// Keeper keeps the figures. Its methods may be called from any goroutine.
type Keeper struct {
	mu      sync.Mutex
	store   file
	before  broker.Stats // of the last call of Take
	taken   time.Time
	sum     sum            // of the current minute
	open    map[int][]byte // encoded rows that are not in the file, by minutes since 1970
	written time.Time
	now     Row // between the last two calls of Take
}

// Open returns a Keeper that stores its figures in the named file, which is created when it is first needed. If name is
// empty, the figures are kept in memory.
func Open(name string) (*Keeper, error) {
	k := &Keeper{store: file{name: name}, open: map[int][]byte{}, now: unmeasured()}
	if _, err := os.Stat(name); name == "" || errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	return k, k.store.open()
}

// Take records a snapshot of the broker's counters, taken at now.
func (k *Keeper) Take(s broker.Stats, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.before
	since := now.Sub(k.taken)
	k.before = s
	first := k.taken.IsZero()
	k.taken = now
	if first || since <= 0 {
		k.written = now
		return nil
	}
	k.now = difference(before, s, since)
	minute := minuteOf(now)
	var err error
	if minute != k.sum.minute {
		if k.sum.n > 0 {
			k.open[k.sum.minute] = encode(k.sum.row())
		}
		k.sum = sum{minute: minute}
		if now.Sub(k.written) >= writeEvery {
			err = k.write(now)
		}
	}
	k.sum.add(k.now)
	return err
}

// write stores the complete minutes. The caller holds mu.
func (k *Keeper) write(now time.Time) error {
	k.written = now
	oldest := minuteOf(now.Add(-Kept))
	maps.DeleteFunc(k.open, func(minute int, _ []byte) bool { return minute < oldest })
	if k.store.name == "" {
		return nil
	}
	err := k.store.add(k.open, oldest)
	if err == nil {
		clear(k.open)
	}
	return err
}

// Close stores what is left and closes the file.
func (k *Keeper) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.sum.n > 1 { // not for a broker that ran for a few seconds
		k.open[k.sum.minute] = encode(k.sum.row())
		k.sum = sum{}
	}
	return errors.Join(k.write(k.taken), k.store.close())
}

// Now returns the most recent values, measured over the interval between the last two calls to Take.
func (k *Keeper) Now() Row {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now
}

// Read returns consecutive rows, beginning at the given time. The parameter steps is the number of rows, and step is
// the duration that each row covers. A row without measurements contains only NaN.
func (k *Keeper) Read(from time.Time, step time.Duration, steps int) ([]Row, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	sums := make([]sum, steps)
	first := minuteOf(from)
	long := max(1, int(step/time.Minute))
	add := func(minute int, r Row) {
		if i := (minute - first) / long; minute >= first && i < steps {
			sums[i].add(r)
		}
	}
	end := first + steps*long
	err := k.store.read(first, end, add)
	for minute, r := range k.open {
		if minute >= first && minute < end { // without a file, a whole month is here
			add(minute, decode(r))
		}
	}
	if k.sum.n > 0 {
		add(k.sum.minute, k.sum.row())
	}
	rows := make([]Row, steps)
	for i := range sums {
		rows[i] = sums[i].row()
	}
	return rows, err
}

func minuteOf(t time.Time) int { return int(t.Unix() / 60) }

// sum aggregates several rows into one.
type sum struct {
	minute, n int
	total     Row
	measured  [Values]int
}

func (s *sum) add(r Row) {
	s.n++
	for i, x := range r {
		v := Value(i)
		switch {
		case math.IsNaN(x):
			continue
		case v.worst():
			s.total[i] = max(s.total[i], x)
		default:
			s.total[i] += x
		}
		s.measured[i]++
	}
}

func (s *sum) row() Row {
	r := unmeasured()
	for i, n := range s.measured {
		v := Value(i)
		switch {
		case n == 0:
		case v.summed(), v.worst():
			r[i] = s.total[i]
		default:
			r[i] = s.total[i] / float64(n)
		}
	}
	return r
}

// difference returns what happened between two snapshots.
func difference(a, b broker.Stats, since time.Duration) Row {
	rate := func(a, b uint64) float64 { return float64(b-min(a, b)) / since.Seconds() }
	count := func(m map[string]uint64) (n uint64) {
		for _, x := range m {
			n += x
		}
		return n
	}
	r := unmeasured()
	r[Clients] = float64(b.Connected)
	r[Received] = rate(a.PublishIn, b.PublishIn)
	r[Sent] = rate(a.PublishOut, b.PublishOut)
	r[BytesReceived] = rate(a.BytesIn, b.BytesIn)
	r[BytesSent] = rate(a.BytesOut, b.BytesOut)
	r[Dropped] = float64(count(b.Dropped) - min(count(a.Dropped), count(b.Dropped)))
	r[Refused] = float64(b.Refused - min(a.Refused, b.Refused))
	r[Waiting] = float64(b.Queued)
	r[Retained] = float64(b.Retained)
	r[Memory] = float64(b.Memory)
	r[Delivery] = percentile(0.95, pair{a.Direct, b.Direct}, pair{a.Later, b.Later}) * 1000
	r[Storage] = percentile(0.95, pair{a.Commits, b.Commits}) * 1000
	return r
}

// pair holds two snapshots of a histogram.
type pair struct{ before, now broker.Histogram }

// percentile returns a quantile, such as 0.95, over one or more histograms combined. Each pair holds two snapshots of a
// histogram, and only the values recorded between them count. The result is NaN if there are no such values.
func percentile(share float64, pairs ...pair) float64 {
	counts := map[int]uint64{}
	total := uint64(0)
	for _, p := range pairs {
		old := map[int]uint64{}
		for _, b := range p.before.Buckets {
			old[b.Key] = b.N
		}
		for _, b := range p.now.Buckets {
			n := b.N - min(old[b.Key], b.N)
			counts[b.Key] += n
			total += n
		}
	}
	if total == 0 {
		return math.NaN()
	}
	rank := uint64(math.Ceil(share * float64(total)))
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		if counts[key] >= rank {
			return math.Exp2(float64(key) / 8) // see broker.Bucket
		}
		rank -= counts[key]
	}
	return math.NaN() // impossible: the counts add up to total
}
