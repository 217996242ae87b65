package cli

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/jq"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/topic"
)

// flushAt is the size in bytes at which buffered output is written and its messages are acknowledged, even if more
// messages are waiting.
const flushAt = 64 << 10

// sweepQuiet is how long --remove-retained waits for further retained messages before it considers its work done.
const sweepQuiet = time.Second

// receiver prints received messages. It acknowledges a message only after writing it, so that the server redelivers
// anything that was not printed. It is used by one goroutine.
type receiver struct {
	out    io.Writer
	warn   func(format string, args ...any)
	show   show.Printer
	filter *jq.Filter // nil: none
	sel    selection
	// limit is how many messages to print; 0: no limit.
	limit int
	// remove deletes a retained message from the server. It is nil unless --remove-retained is set.
	remove func(ctx context.Context, topic string) error
	// ack acknowledges a message.
	ack func(*client.Received)

	buf     []byte      // output that is not yet written
	pending []unwritten // messages to acknowledge once buf is written, in order
	printed int
	removed map[string]bool // topics whose removal the server has not yet confirmed
	quiet   *time.Timer     // ends the command once all retained messages are removed
}

// unwritten is a message whose output is still buffered. It may be acknowledged once receiver.buf[:end] is written.
type unwritten struct {
	m   *client.Received
	end int
}

// selection defines which messages are wanted.
type selection struct {
	without      []string // topic filters to exclude
	fresh        bool     // no retained messages
	retainedOnly bool     // only retained messages; the first other one ends the command
	share        float64  // percent, chosen at random; 0: all
}

func (s *selection) wants(m *client.Received) bool {
	if (s.fresh && m.Retain) || (s.retainedOnly && !m.Retain) {
		return false
	}
	return !s.leavesOut(m.Topic) && (s.share == 0 || s.share >= 100*rand.Float64())
}

func (s *selection) leavesOut(name string) bool {
	return slices.ContainsFunc(s.without, func(filter string) bool { return topic.Match(filter, name) })
}

// intake is the queue from the client's message handlers to a receiver. Messages still queued when the receiver stops
// are not acknowledged.
type intake chan *client.Received

func newIntake() intake { return make(intake, 64) }

// handler returns a handler that passes messages on until ctx ends.
func (in intake) handler(ctx context.Context) client.Handler {
	return func(m *client.Received) {
		select {
		case in <- m:
		case <-ctx.Done():
		}
	}
}

// run prints messages until it reaches the limit, in which case it returns nil. It stops early with the context's cause
// if ctx is cancelled, with errEnded if the client has ended, or with the error of a failed write.
func (r *receiver) run(ctx context.Context, in intake, ended <-chan struct{}) error {
	r.removed = map[string]bool{}
	r.quiet = time.NewTimer(time.Hour)
	r.quiet.Stop()
	defer r.quiet.Stop()
	for {
		select {
		case m := <-in:
			if done, err := r.batch(ctx, m, in); done || err != nil {
				return err
			}
		case <-r.quiet.C:
			return nil
		case <-ended:
			for len(in) > 0 { // they arrived before the end
				if done, err := r.batch(ctx, <-in, in); done || err != nil {
					return err
				}
			}
			return errEnded
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// errEnded is returned if the client has ended. Client.Err has the reason.
var errEnded = errors.New("the connection was closed")

// batch processes m and a bounded number of messages that are already queued, and writes their output at once. done
// reports that no more messages are needed.
func (r *receiver) batch(ctx context.Context, m *client.Received, in intake) (done bool, err error) {
	for n := 1; ; n++ {
		done, err = r.take(ctx, m)
		full := len(r.buf) >= flushAt || n >= cap(in)
		if done || err != nil || full || len(in) == 0 {
			break
		}
		m = <-in // does not block: only this goroutine receives
	}
	if flushErr := r.flush(); flushErr != nil {
		return false, flushErr
	}
	return done, err
}

// take buffers the output for one message, or skips the message. It returns true if no more messages are needed.
//
// With --retained-only, the first non-retained message ends the command. That message is neither printed nor
// acknowledged.
func (r *receiver) take(ctx context.Context, m *client.Received) (done bool, err error) {
	taken := true
	defer func() {
		if taken && err == nil {
			r.pending = append(r.pending, unwritten{m, len(r.buf)})
		}
	}()
	if r.remove != nil && !r.sel.leavesOut(m.Topic) {
		echo, err := r.sweep(ctx, m)
		if echo || err != nil {
			return false, err
		}
	}
	if r.sel.retainedOnly && !m.Retain && !r.sel.leavesOut(m.Topic) {
		taken = false
		return true, nil
	}
	shown := r.show.Decoded(m)
	if !r.sel.wants(m) {
		return false, nil
	}
	before := len(r.buf)
	longer, fault := r.append(ctx, r.buf, shown)
	if fault != nil { // a message that does not fit the format does not end the command
		r.warn("%s: %v", show.Clean(m.Topic), fault)
		return false, nil
	}
	r.buf = longer
	if len(r.buf) == before && r.filter != nil {
		return false, nil // it was filtered out
	}
	r.printed++
	return r.printed == r.limit, nil
}

// sweep implements --remove-retained. If m is retained, sweep asks the server to delete it. The server later echoes
// each deletion as an empty message on the same topic; sweep returns true if m is such an echo.
//
// With --retained-only, the command ends once all deletions have been echoed and no more retained messages arrive.
func (r *receiver) sweep(ctx context.Context, m *client.Received) (echo bool, err error) {
	switch {
	case m.Retain && len(m.Payload) > 0:
		r.quiet.Stop()
		r.removed[m.Topic] = true
		return false, r.remove(ctx, m.Topic)
	case len(m.Payload) == 0 && r.removed[m.Topic]:
		delete(r.removed, m.Topic)
		if len(r.removed) == 0 && r.sel.retainedOnly {
			r.quiet.Reset(sweepQuiet)
		}
		return true, nil
	}
	return false, nil
}

// append appends the output for m to b. With a jq filter, the output is one line per result, prefixed with the topic if
// -v is set.
func (r *receiver) append(ctx context.Context, b []byte, m *client.Received) ([]byte, error) {
	if r.filter == nil {
		return r.show.Append(b, m)
	}
	err := r.filter.Run(ctx, show.Value(m), func(result []byte) error {
		if r.show.Style == show.Verbose {
			b = append(r.show.AppendLines(b, []byte(m.Topic)), ' ')
		}
		if r.show.Pretty {
			result = show.Indent(result, 0)
		}
		b = r.show.AppendLines(b, result)
		if !r.show.NoNewline {
			b = append(b, '\n')
		}
		return nil
	})
	return b, err
}

// flush writes the collected output, and acknowledges the messages that were written completely.
func (r *receiver) flush() error {
	n := len(r.buf)
	err := error(nil)
	if n > 0 {
		n, err = r.out.Write(r.buf)
	}
	for _, u := range r.pending {
		if u.end <= n {
			r.ack(u.m)
		}
	}
	r.pending = r.pending[:0]
	r.buf = r.buf[:0]
	return err
}
