package traffic

import "time"

// Period is what rates are averaged over.
const Period = time.Minute

// periods holds a value for the current Period, and one for the last.
type periods[T any] struct {
	number    int64 // of the current period
	now, last T
}

// turn advances to the current period.
func (p *periods[T]) turn(now time.Time) {
	switch number := now.UnixNano() / int64(Period); number - p.number {
	case 0:
	case 1:
		*p = periods[T]{number: number, last: p.now}
	default: // also if the clock was set back
		*p = periods[T]{number: number}
	}
}

// window counts messages and bytes in a sliding window of about one Period: the counts of the current period, plus a
// proportional share of the previous period.
type window struct{ periods[counts] }

// counts holds amounts of traffic. They may be estimates, and so need not be whole numbers.
type counts struct {
	messages, bytes float64
	lost            float64 // messages that were lost or refused
}

func (c *counts) add(d counts) {
	c.messages += d.messages
	c.bytes += d.bytes
	c.lost += d.lost
}

func (c counts) times(f float64) counts { return counts{c.messages * f, c.bytes * f, c.lost * f} }

func (w *window) add(now time.Time, d counts) {
	w.turn(now)
	w.now.add(d)
}

// merge adds what another window has counted.
func (w *window) merge(now time.Time, other window) {
	w.turn(now)
	other.turn(now)
	w.now.add(other.now)
	w.last.add(other.last)
}

// recent returns the counts of about the last Period.
func (w *window) recent(now time.Time) counts {
	x := *w
	x.turn(now)
	passed := float64(now.UnixNano()%int64(Period)) / float64(Period)
	all := x.last.times(1 - passed)
	all.add(x.now)
	return all
}

// idle reports whether nothing was counted in the current and the last period.
func (w *window) idle(now time.Time) bool {
	x := *w
	x.turn(now)
	return x.now == counts{} && x.last == counts{}
}

// Rates are averages per second over the last Period, or since the collector was created.
type Rates struct {
	Messages, Bytes float64
	Lost            float64 // messages that were lost or refused
}

// perSecond divides counts by the time in which they were collected.
func (c *Collector) perSecond(now time.Time, n counts) Rates {
	span := min(max(now.Sub(c.since), time.Second), Period).Seconds()
	return Rates{n.messages / span, n.bytes / span, n.lost / span}
}
