package uplink

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Line names the connection that a job currently uses. The zero value has none.
type Line struct{ current atomic.Pointer[Conn] }

// Use makes c the current connection. c is a Conn, or wraps one.
func (l *Line) Use(c net.Conn) {
	watched, _ := find[*Conn](c)
	l.current.Store(watched)
}

// WithTimeout is like context.WithTimeout, but an upload on the line extends the time. The context has no deadline.
func (l *Line) WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return Limit{Line: l, Timeout: timeout}.Apply(parent)
}

// Limit is a timeout that an upload on a line extends, as Conn.Extend has it.
type Limit struct {
	Line    *Line
	Timeout time.Duration
	Strict  bool // allow no time for bytes that may be in a hidden buffer
}

// TimeLeft returns how much is left of the limit, if it began at the given time.
func (l Limit) TimeLeft(began time.Time) time.Duration {
	hidden := l.Timeout
	if l.Strict {
		hidden = 0
	}
	return time.Until(l.Line.current.Load().extend(began.Add(l.Timeout), l.Timeout, hidden))
}

// Apply returns a context that ends with the limit, which begins now.
func (l Limit) Apply(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithValue(parent, lineKey{}, l.Line))
	began := time.Now()
	timer := time.AfterFunc(l.Timeout, func() {
		for left := l.TimeLeft(began); left > 0; left = l.TimeLeft(began) {
			if clock.Sleep(ctx, left) != nil {
				return
			}
		}
		cancel(context.DeadlineExceeded)
	})
	return timeoutContext{ctx}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// WithTimeout is Line.WithTimeout for a job that finds its connection later, and passes it to LineOf(ctx).Use.
func WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return new(Line).WithTimeout(parent, timeout)
}

// LineOf returns the line that extends the timeout of ctx. Without such a timeout, the line has no effect.
func LineOf(ctx context.Context) *Line {
	if l, ok := ctx.Value(lineKey{}).(*Line); ok {
		return l
	}
	return new(Line)
}

type lineKey struct{}

// timeoutContext reports its timeout as the contexts of the standard library do.
type timeoutContext struct{ context.Context }

func (c timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}
