package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// ledger accounts for the messages. All streams are added first. A reader must get what is sent after it was made.
type ledger struct {
	mu      sync.Mutex
	streams []*stream
	readers []*reader

	deliveries, repeats int
	lastAck             time.Time
	periodAcks          int
	periodSilence       silence
}

// silence is a time without acknowledgements.
type silence struct {
	from   time.Time
	length time.Duration
}

func (s silence) String() string {
	return fmt.Sprintf("%v from %s", s.length.Round(time.Millisecond), s.from.Format("15:04:05.000"))
}

// stream has the messages of one publisher, which are numbered from 1.
type stream struct {
	qos          packet.QoS
	sent         int
	acknowledged int // the highest number; the run fails if a message is refused
}

// reader must get every message. It is a subscriber, or a shared subscription with several members.
type reader struct {
	name      string
	receipts  []receipts // by stream
	forbidden int        // the access rules deny it the streams below this one
	unordered bool       // messages may overtake each other
	mayRepeat bool       // QoS 2 messages may come again, too
}

type receipts struct {
	before   int          // the last message that was sent before the reader was made
	complete int          // all messages up to this one have arrived
	ahead    map[int]bool // later ones that have arrived
	last     []int        // by member
}

func (l *ledger) addStream(qos packet.QoS) { l.streams = append(l.streams, &stream{qos: qos}) }

// newReader returns a reader that checkComplete leaves out.
func (l *ledger) newReader(name string, members int) *reader {
	r := &reader{name: name}
	for _, sent := range l.mark() {
		r.receipts = append(r.receipts, receipts{before: sent, complete: sent, ahead: map[int]bool{}, last: make([]int, members)})
	}
	return r
}

func (l *ledger) addReader(name string, members int) *reader {
	r := l.newReader(name, members)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.readers = append(l.readers, r)
	return r
}

func (l *ledger) allowRepeats(r *reader, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.mayRepeat = allowed
}

// send returns the number of a stream's next message.
func (l *ledger) send(stream int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams[stream].sent++
	return l.streams[stream].sent
}

func (l *ledger) acknowledge(stream, number int, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.streams[stream]
	s.acknowledged = max(s.acknowledged, number)
	if d := now.Sub(l.lastAck); !l.lastAck.IsZero() && d > l.periodSilence.length {
		l.periodSilence = silence{l.lastAck, d}
	}
	l.lastAck = now
	l.periodAcks++
}

// receive records a delivery, and returns an error if it breaks a promise.
func (l *ledger) receive(r *reader, member, stream, number int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if stream < 0 || stream >= len(l.streams) || number < 1 || number > l.streams[stream].sent {
		return fmt.Errorf("%s got message %d of publisher %d, which was never sent", r.name, number, stream)
	}
	l.deliveries++
	x := &r.receipts[stream]
	qos := l.streams[stream].qos
	// A member also gets older messages that waited for an absent one, so a shared subscription has no order.
	ordered := len(x.last) == 1 && !r.unordered
	switch repeated := number <= x.complete || x.ahead[number]; {
	case stream < r.forbidden:
		return fmt.Errorf("%s got message %d of publisher %d, which the access rules forbid", r.name, number, stream)
	case number <= x.before:
		return nil
	case repeated && qos == 2 && !r.mayRepeat:
		return fmt.Errorf("%s got QoS 2 message %d of publisher %d twice", r.name, number, stream)
	case repeated:
		l.repeats++
		return nil
	case ordered && number < x.last[member]:
		return fmt.Errorf("%s got QoS %d message %d of publisher %d after message %d", r.name, qos, number, stream, x.last[member])
	}
	x.last[member] = number
	x.ahead[number] = true
	for x.ahead[x.complete+1] {
		x.complete++
		delete(x.ahead, x.complete)
	}
	return nil
}

// mark returns the number of the last message that each stream has sent.
func (l *ledger) mark() (mark []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.streams {
		mark = append(mark, s.sent)
	}
	return mark
}

// checkProgress returns an error unless enough streams have an acknowledged message after the mark.
func (l *ledger) checkProgress(mark []int, enough int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var stalled []int
	for i, s := range l.streams {
		if s.acknowledged <= mark[i] {
			stalled = append(stalled, i)
		}
	}
	if len(l.streams)-len(stalled) < enough {
		return fmt.Errorf("publishers %v get no acknowledgements", stalled)
	}
	return nil
}

// checkComplete returns an error unless all messages up to the mark are acknowledged, and all readers have them.
func (l *ledger) checkComplete(mark []int) error {
	l.mu.Lock()
	readers := l.readers
	l.mu.Unlock()
	return l.checkReaders(mark, readers...)
}

// checkReaders is checkComplete for some readers, or none.
func (l *ledger) checkReaders(mark []int, readers ...*reader) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range l.streams {
		if s.acknowledged < mark[i] {
			return fmt.Errorf("message %d of publisher %d is not acknowledged", mark[i], i)
		}
		for _, r := range readers {
			if x := r.receipts[i]; i >= r.forbidden && x.complete < mark[i] {
				return fmt.Errorf("%s lacks QoS %d message %d of publisher %d, and has %d later ones",
					r.name, s.qos, x.complete+1, i, len(x.ahead))
			}
		}
	}
	return nil
}

// endPeriod returns the number of acknowledgements since the last call, and the longest time between two of them.
func (l *ledger) endPeriod() (acks int, longest silence) {
	l.mu.Lock()
	defer l.mu.Unlock()
	acks = l.periodAcks
	longest = l.periodSilence
	l.periodAcks = 0
	l.periodSilence = silence{}
	return acks, longest
}

func (l *ledger) summary() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := 0
	for _, s := range l.streams {
		total += s.acknowledged
	}
	return fmt.Sprintf("%d acknowledged messages, %d deliveries, %d of them repeated where allowed", total, l.deliveries, l.repeats)
}
