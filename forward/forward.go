// Package forward forwards messages from an embedded broker to another system, without losing messages while that
// system or your program is down. Start with RunBridge for another MQTT broker, and with Run for anything else. The
// bridges and sinks of `myelin serve` use the same code.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// Message is a message from the queue. It has the fields of [github.com/myelin-mqtt/myelin/packet.Message], plus these:
//
//	Time   time.Time // when the first broker accepted it
//	Client string    // the publisher's client ID, or ""
//	Mark   Mark      // its position in the queue
type Message = forward.Message

// Mark is a position in the queue, with the fields Position and Millis. A message that is redelivered has the same
// mark. To write each message once, create a unique key from both fields and a name that you assign to each broker:
//
//	INSERT INTO readings (broker, position, millis, payload) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING
//
// A message that the broker has not stored has a zero mark and does not survive a crash. Write it without a key.
//
// A destination without unique keys can store one mark in the same transaction as the messages:
//
//	for _, m := range batch {
//		if m.Mark.Millis == 0 {
//			insert(m)
//		} else if !mark.Covers(m.Mark) {
//			insert(m)
//			mark = mark.Advance(m.Mark)
//		}
//	}
//
// That mark is valid for only one copy of the data directory. A clone or a restored backup reuses positions, so Covers
// may report true for a message that was never written. Start each such copy with its own zero mark. The messages in
// its queue may then be written twice.
type Mark = forward.Mark

// Reject marks an error as caused by a message in the batch. Run then bisects the batch to find that message, moves it
// to the dead-letter queue, logs this, and continues with the remaining messages. After 1,000 consecutive rejections,
// Run stops moving messages to the dead-letter queue and retries instead. See Queue.Rejected.
func Reject(err error) error {
	if err == nil {
		return nil
	}
	return forward.Rejection(err)
}

// Run passes the messages that match the filters to write, in order and one batch at a time. A batch holds up to 1,000
// messages or 1 MiB. If write returns nil, the batch is dequeued. On error it is retried with backoff, so each message
// arrives at least once; see also Reject. write must not change the messages or keep the slice.
//
// The messages wait in a queue, which is the session "$forward/" + name. Once Run has been called, the queue collects
// all matching messages, including QoS 0, even while Run is not running. When the queue reaches 1 GiB, the broker's
// queue policy applies; Options.Run takes another size. If the broker has a DataDir, the queue survives a restart. A
// name consists of up to 64 letters, digits and the characters "._-". Only one call at a time may use a given name.
//
// Run returns ctx.Err() when ctx is done, and broker.ErrClosed when the broker closes. It waits for write to return.
func Run(ctx context.Context, b *broker.Broker, name string, filters []string, write func([]Message) error) error {
	return Options{}.Run(ctx, b, name, filters, write)
}

// Open returns the named queue, creating it if necessary. The queue collects messages from then on. See Run.
func Open(ctx context.Context, b *broker.Broker, name string, filters []string) (*Queue, error) {
	return Options{}.Open(ctx, b, name, filters)
}

// Options configure a queue. The functions Run and Open use the zero value.
//
//	err := forward.Options{MaxQueued: 64 << 20}.Run(ctx, b, "archive", filters, write)
type Options struct {
	// MaxQueued is the size in bytes at which the broker's queue policy applies, at least 1 KiB. 0 means 1 GiB.
	MaxQueued int64
}

// Run is like the function Run, with these options.
func (o Options) Run(ctx context.Context, b *broker.Broker, name string, filters []string, write func([]Message) error) error {
	if write == nil {
		return fmt.Errorf("forward %q: it needs a function", name)
	}
	q, err := o.Open(ctx, b, name, filters)
	if err != nil {
		return err
	}
	return q.Run(ctx, write)
}

// Open is like the function Open, with these options.
func (o Options) Open(ctx context.Context, b *broker.Broker, name string, filters []string) (*Queue, error) {
	if err := cmp.Or(check(name, filters), checkMaxQueued(o.MaxQueued)); err != nil {
		return nil, fmt.Errorf("forward %q: %w", name, err)
	}
	q := new(Queue)
	err := q.open(ctx, b, forward.Spec{
		Name: name, Kind: "go", Filters: forward.Patient(filters), MaxQueued: o.MaxQueued,
		Work: func(ctx context.Context, inner *forward.Queue) error {
			return inner.Batches(ctx, forward.BatchOptions{}, func(_ context.Context, b forward.Batch) error {
				return q.write(b.Messages())
			})
		},
	})
	if err != nil {
		return nil, err
	}
	return q, nil
}

// Queue is the queue of a forward, for a program that needs more than Run. Its methods are safe for concurrent use.
type Queue struct {
	session
	write func([]Message) error // set for each call of Run
}

// Run calls write with batches of the queue's messages until ctx is done or the broker closes. See the package-level
// Run for details. A second call fails while the first is running.
func (q *Queue) Run(ctx context.Context, write func([]Message) error) error {
	return q.run(ctx, func(ctx context.Context) {
		q.write = write
		q.inner.Run(ctx)
	})
}

func check(name string, filters []string) error {
	if len(filters) == 0 {
		return errors.New("it needs a filter")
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
