package load

import "math"

// timetable defines when the messages of an open loop are due, in nanoseconds on the run's clock.
type timetable struct {
	rate  float64 // messages a second
	first int64   // when message 0 is due
}

// due returns when message i is due. It is computed from the start, so that errors do not accumulate.
func (p timetable) due(i uint64) int64 {
	return p.first + int64(math.Round(float64(i)*1e9/p.rate))
}

// count returns the number of messages that are due by now.
func (p timetable) count(now int64) uint64 {
	if now < p.first {
		return 0
	}
	n := uint64(float64(now-p.first)*p.rate/1e9) + 1
	// Rounding in the division above and in due may cause an error of one.
	for n > 0 && p.due(n-1) > now {
		n--
	}
	for p.due(n) <= now {
		n++
	}
	return n
}

// part returns the timetable for one worker. The parameter owns is the number of this worker's publishers, and the
// parameter all is the total number; the worker gets that fraction of the rate. Its first message is due at position
// start of the full timetable, so that the workers do not all send at the same moment.
func (p timetable) part(start, owns, all int) timetable {
	return timetable{
		rate:  p.rate * float64(owns) / float64(all),
		first: p.first + int64(float64(start)*1e9/p.rate),
	}
}
