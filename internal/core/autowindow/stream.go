package autowindow

import "time"

// A burst ends, so a client with a small window only gets it late. A stream does not end, so a client whose window is
// too small for it falls behind until its queue overflows. This file tells the two apart: a backlog comes from a stream
// if new messages keep arriving at least as fast as the others leave.

const (
	// streamPeriod is the shortest time over which the arrivals are counted.
	streamPeriod = time.Second
	// streamPeriods is the number of periods in which one backlog must be refilled to be a stream. A burst of up to two
	// seconds stays below that, and so do two short bursts.
	streamPeriods = 3
)

// stream follows the backlog of one client. The zero value has seen none.
type stream struct {
	refills int   // the periods at whose end the current backlog was at least as long as at any earlier end
	peak    int   // its length at the end of the latest of them
	window  int   // the size that the stream has needed, or 0
	seenAt  int64 // when the client last had enough messages in flight for a stream, in Unix nanoseconds

	// The current period.
	began  int64         // in Unix nanoseconds; 0 before the first round
	waited time.Duration // with a full window
}

// after returns the state after a round, which has ended at the time now with this backlog.
func (s stream) after(r round, backlog int, now int64) stream {
	if s.began == 0 {
		s.began = now - int64(r.elapsed)
	}
	s.waited += r.elapsed
	length := time.Duration(now - s.began)
	if length < streamPeriod {
		return s
	}
	switch {
	case s.waited < length*9/10: // the client has caught up meanwhile
		s.refills = 0
		s.peak = 0
	case backlog >= s.peak:
		s.refills++
		s.peak = backlog
	}
	s.seenAt = now
	s.began = now
	s.waited = 0
	return s
}

// with returns the state after the client had so many messages in flight. A stream has ended once half of the first
// window has been enough for a Pause.
func (s stream) with(inFlight int, now int64) stream {
	if time.Duration(now-s.seenAt) >= Pause {
		s = stream{}
	}
	if inFlight >= First/2 {
		s.seenAt = now
	}
	return s
}

// isSteady reports whether the current backlog comes from a stream.
func (s stream) isSteady() bool { return s.refills >= streamPeriods }
