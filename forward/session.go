package forward

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// session is the broker's session in which messages wait. It provides the methods that Queue and Bridge share.
type session struct {
	inner   *forward.Queue
	closed  <-chan struct{} // closed when the broker closes
	running atomic.Bool
}

// Status describes a Queue or a Bridge. Its counters start when that is opened.
type Status struct {
	// Up reports whether Run is running and the destination works. For a bridge, that means that it is connected.
	Up bool
	// Error is the latest failure, or "". It stays when the destination works again. ErrorAt is its time.
	Error   string
	ErrorAt time.Time
	// Warning describes what does not work despite Up, such as a filter that the remote broker refuses, or is "".
	Warning string
	// Queued and QueuedBytes count the messages that the destination has not acknowledged. MaxQueued is the limit.
	Queued                 int
	QueuedBytes, MaxQueued int64
	// Rejected is the number of messages in the dead-letter queue.
	Rejected int
	// Sent counts the messages that the destination has acknowledged, and Received those from a remote broker.
	Sent, Received uint64
	// Dropped counts the dropped messages by reason.
	Dropped map[string]uint64
}

// Status returns the current state.
func (s *session) Status() Status {
	x := s.inner.Status()
	return Status{
		Up: s.running.Load() && x.State == forward.Up, Error: x.Error, ErrorAt: x.ErrorAt, Warning: x.Warning.What,
		Queued: x.Backlog, QueuedBytes: x.BacklogBytes, MaxQueued: x.MaxQueued, Rejected: x.Rejected,
		Sent: x.Forwarded, Received: x.Received, Dropped: x.Drops,
	}
}

// Rejected is a message in the dead-letter queue. It has these fields:
//
//	Message packet.Message
//	Time    time.Time // as in Message
//	Client  string    // likewise
//	Reason  string    // the message of the error passed to Reject, or the remote broker's reason
//	At      time.Time // of the rejection
type Rejected = forward.Rejected

// Rejected returns the oldest messages in the dead-letter queue, up to 1,000 or 2 MiB. Rejected messages are stored
// separately, and may take as much space as the queue itself.
func (s *session) Rejected(ctx context.Context) ([]Rejected, error) { return s.inner.Rejected(ctx) }

// Retry moves all messages from the dead-letter queue to the end of the queue and returns their count.
func (s *session) Retry(ctx context.Context) (int, error) { return s.inner.Retry(ctx) }

// Delete deletes the queue and its dead-letter queue. It fails while Run is running.
func (s *session) Delete() error {
	if s.running.Load() {
		return fmt.Errorf("forward %q: it is running", s.inner.Name())
	}
	return s.inner.Delete()
}

// open creates or resumes the session, which collects messages from then on.
func (s *session) open(ctx context.Context, b *broker.Broker, spec forward.Spec) (err error) {
	own := privileged.Of(b).Forward(broker.ForwardPrefix + spec.Name)
	s.closed = own.Closed()
	spec.Embedded = true
	s.inner, err = forward.Open(ctx, forward.Options{Broker: b, Logger: own.Logger()}, spec)
	if err == nil || err == broker.ErrClosed || err == ctx.Err() {
		return err
	}
	return fmt.Errorf("forward %q: %w", spec.Name, err)
}

// run runs work until ctx is done or the broker closes, and waits for it to return.
func (s *session) run(ctx context.Context, work func(context.Context)) error {
	if !s.running.CompareAndSwap(false, true) {
		return fmt.Errorf("forward %q: it is running already", s.inner.Name())
	}
	defer s.running.Store(false)
	defer background.Start(ctx, work)()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closed:
		return cmp.Or(ctx.Err(), broker.ErrClosed)
	}
}

func checkMaxQueued(size int64) error {
	if size != 0 && size < 1<<10 {
		return fmt.Errorf("MaxQueued: %d is less than 1 KiB; the size is in bytes", size)
	}
	return nil
}
