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

// flushAt is how many bytes are collected, while messages arrive without a pause, before they are written and
// acknowledged.
const flushAt = 64 << 10

// sweepQuiet is how long no retained message must have arrived before the removal of retained messages is complete.
const sweepQuiet = time.Second

// receiver prints received messages, and acknowledges each one after it was written, so that the server sends unprinted
// messages again.
type receiver struct {
	out    io.Writer
	warn   func(format string, args ...any)
	show   show.Printer
	filter *jq.Filter // nil: none
	sel    selection
	// limit is how many messages to print; 0: no limit.
	limit int
	// remove removes a retained message from the server; nil: they stay.
	remove func(ctx context.Context, topic string) error
	// ack acknowledges a message.
	ack func(*client.Received)

	buf     []byte
	pending []unwritten
	printed int
	removed map[string]bool
	quiet   *time.Timer // runs while retained messages are removed
}

// unwritten is a message to acknowledge when the first end bytes of buf are written.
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

// intake passes messages from the handlers to a receiver. Messages that are still in it when the receiver ends are not
// acknowledged.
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

// run prints until the limit is reached, ctx or the client ends, or the reader of the output is gone. The error is
// ctx's cause, errEnded, or that of the writer.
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
var errEnded = errors.New("the connection has ended")

// batch processes a message and some of those that have arrived meanwhile, and writes their output.
func (r *receiver) batch(ctx context.Context, m *client.Received, in intake) (done bool, err error) {
	for n := 1; ; n++ {
		if done, err = r.take(ctx, m); done || err != nil || len(r.buf) >= flushAt || n >= cap(in) || len(in) == 0 {
			break
		}
		m = <-in // does not block: only this goroutine receives
	}
	if flushErr := r.flush(); flushErr != nil {
		return false, flushErr
	}
	return done, err
}

// take prints or skips one message. done: no more messages are needed. A message that ended it without being printed is
// not acknowledged.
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

// sweep removes a retained message, and recognizes the confirmation: an empty message on its topic. If only retained
// messages are wanted, the command ends when all removals are confirmed and no more retained messages arrive.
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

// append adds the output for a message: the message, or each result of the filter on a line, after the topic if that
// was requested.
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
