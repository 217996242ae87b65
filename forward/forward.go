// Package forward passes the messages of an embedded broker on to another system, and loses none while that system or
// the program is down. It is the loop of the sinks of `myelin serve`. Start with Run.
package forward

import (
	"context"
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// Message is a message from the queue. It has the fields of packet.Message, and these:
//
//	Time   time.Time // when the first broker accepted it
//	Client string    // the client identifier of its publisher, or ""
//	Mark   Mark      // its place in the queue
type Message = forward.Message

// Mark is a place in the queue, with the fields Position and Millis. To write each message once, a destination stores
// mark.Advance(m.Mark) together with a message m, and skips m if mark.Covers(m.Mark).
type Mark = forward.Mark

// Reject marks an error as the fault of a message in the batch. Run then halves the batch until it finds that message,
// sets it aside with a log line, and goes on with the others. After 1,000 rejections in a row it waits instead.
func Reject(err error) error {
	if err == nil {
		return nil
	}
	return forward.Rejection(err)
}

// Run calls write with the messages that match the filters, in order, in one batch of up to 1,000 messages or 1 MiB at
// a time. If write returns nil, the batch leaves the queue. After an error it comes again, with growing pauses; see
// also Reject. So a message arrives at least once. write must not change the messages, nor keep the slice.
//
// The queue is the session "$forward/" + name. It collects from the first call on, also messages with QoS 0, and also
// while Run does not run. It holds 1 GiB; then the broker's queue policy applies. With a DataDir it survives a restart.
// A name has up to 64 letters, digits and ._- and must be used by one call at a time.
//
// Run returns ctx.Err() when ctx ends, and broker.ErrClosed when the broker does. It waits for write to return.
func Run(ctx context.Context, b *broker.Broker, name string, filters []string, write func([]Message) error) error {
	if err := check(name, filters, write); err != nil {
		return fmt.Errorf("forward %q: %w", name, err)
	}
	session := b.Forward(broker.ForwardPrefix + name)
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer background.Start(running, func(ctx context.Context) {
		select {
		case <-session.Closed():
			stop(broker.ErrClosed)
		case <-ctx.Done():
		}
	})()
	err := forward.Run(running, forward.Options{Broker: b, Logger: session.Logger()}, forward.Spec{
		Name: name, Kind: "go", Filters: forward.Patient(filters),
		Work: func(ctx context.Context, q *forward.Queue) error {
			return q.Batches(ctx, forward.BatchOptions{}, func(_ context.Context, all []Message) error { return write(all) })
		},
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case running.Err() != nil:
		return broker.ErrClosed
	}
	return fmt.Errorf("forward %q: %w", name, err)
}

func check(name string, filters []string, write func([]Message) error) error {
	if len(filters) == 0 || write == nil {
		return errors.New("it needs a filter and a function")
	}
	for _, text := range filters {
		if f, err := topic.ParseFilter(text); err != nil {
			return fmt.Errorf("filter %q: %w", text, err)
		} else if f.Shared() {
			return fmt.Errorf("filter %q: a forward cannot share a subscription", text)
		}
	}
	return forward.CheckName(name)
}
