package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// tally counts how many of a run's numbered messages were received, duplicated or out of order. Each payload consists
// of the run's nonce and the message's number.
type tally struct {
	nonce                            string
	seen                             []bool
	received, duplicated, disordered int
	highest                          int
	last                             time.Time // arrival of the last new message
	refused                          error     // why the last undecryptable message was not counted
	publishing                       atomic.Bool
}

// tally creates a tally for r.Count messages. The parameter usual is the number to use if r.Count is 0.
func (r *Run) tally(usual int) *tally {
	return &tally{nonce: r.nonce, seen: make([]bool, cmp.Or(r.Count, usual)), highest: -1}
}

// numbered creates the numbered messages that t expects.
func (r *Run) numbered(t *tally) []*packet.Message {
	all := make([]*packet.Message, len(t.seen))
	for i := range all {
		all[i] = r.messageOf(pad(fmt.Sprintf("%s %d", t.nonce, i), max(r.Size, len(t.nonce)+8)))
	}
	return all
}

// add counts a received message if it belongs to this run.
func (t *tally) add(p *packet.Publish, at time.Time) {
	rest, ok := bytes.CutPrefix(p.Payload(), []byte(t.nonce+" "))
	number, _, _ := bytes.Cut(rest, []byte(" "))
	n, err := strconv.Atoi(string(number))
	numbered := ok && err == nil && n >= 0 && n < len(t.seen)
	switch {
	case !numbered || p.Retain():
	case t.seen[n]:
		t.duplicated++
	default:
		t.seen[n] = true
		t.last = at
		t.received++
		if n < t.highest {
			t.disordered++
		}
		t.highest = max(t.highest, n)
	}
}

// refuse records a message that could not be decrypted. A replayed message counts as a duplicate.
func (t *tally) refuse(err error) {
	if errors.Is(err, encryption.ErrReplay) {
		t.duplicated++
	} else {
		t.refused = err
	}
}

func (t *tally) complete() bool { return t.received == len(t.seen) }

// pollSlice is how long to wait on each connection when polling several connections in turn. Polling does not distort
// the measured arrival times of messages.
const pollSlice = 10 * time.Millisecond

// gather receives messages and counts them in t until the callback returns true. It also stops if publishing has
// finished and no message has arrived for idleLimit.
func (r *Run) gather(ctx context.Context, t *tally, idleLimit time.Duration, enough func() bool, conns ...*raw.Conn) error {
	for idle := time.Now(); !enough() && (t.publishing.Load() || time.Since(idle) < idleLimit); {
		for _, c := range conns {
			c.Since = time.Time{}
			c.Timeout = min(pollSlice, idleLimit)
			err := c.Each(ctx, func(p *packet.Publish) bool {
				r.Result.SubscribeBytes += len(p.Payload())
				idle = time.Now()
				if p, err := r.Decrypt(p); err != nil {
					t.refuse(err)
				} else {
					t.add(p, c.At)
				}
				return !enough()
			})
			if f, ok := errors.AsType[*raw.FaultError](err); err != nil && !(ok && f.Late) {
				return err
			}
		}
	}
	return ctx.Err()
}

// quiet returns how long to wait to be sure that no message arrives.
func (r *Run) quiet() time.Duration {
	d, _ := r.Result.Took(Connect)
	return max(100*time.Millisecond, 4*d)
}

// settle makes the final check of a run's numbered messages, after waiting briefly for duplicates. It returns a failure
// if messages were lost, reordered, or duplicated in violation of their QoS. A check is skipped if one of the probe's
// assertions covers it. The order is checked only if there is a single connection.
//
// On success, settle records the Delivery phase, which lasts from the given time until the last new message arrived.
func (r *Run) settle(ctx context.Context, t *tally, begin time.Time, conns ...*raw.Conn) error {
	if err := r.gather(ctx, t, r.quiet(), func() bool { return false }, conns...); err != nil {
		return err
	}
	s := r.Result
	s.Sent = len(t.seen)
	s.Received = t.received
	s.Lost = len(t.seen) - t.received
	s.Duplicated = t.duplicated
	s.Disordered = t.disordered
	switch {
	case s.Lost > 0 && t.refused != nil && !r.asserts("lost"):
		return r.fail(FailResponse, "%d of %d messages did not arrive intact, such as: %v", s.Lost, s.Sent, t.refused)
	case s.Lost > 0 && !r.asserts("lost"):
		return r.fail(FailResponse, "%d of %d messages were lost", s.Lost, s.Sent)
	case s.Duplicated > 0 && r.qos != packet.AtLeastOnce && !r.asserts("duplicated"): // [MQTT-4.3.1-1] [MQTT-4.3.3-1]
		return r.fail(FailResponse, "%d of %d messages were received more than once at QoS %d", s.Duplicated, s.Sent, r.qos)
	case s.Disordered > 0 && len(conns) == 1 && !r.asserts("disordered"): // [MQTT-4.6.0-6]
		return r.fail(FailResponse, "%d of %d messages were received out of order", s.Disordered, s.Sent)
	}
	r.span(Delivery, begin, t.last)
	return nil
}
