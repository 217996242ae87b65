package probe

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// sessionExpiry is the lifetime in seconds of a run's sessions and retained messages, in case the run cannot remove
// them.
const sessionExpiry = 300

// runQoS runs a probe of the kind "qos". It publishes numbered messages as fast as possible and checks their arrival at
// a subscriber. If Cut is set, it interrupts the subscriber's connection halfway.
func runQoS(ctx context.Context, r *Run) error {
	k := packet.Connect{CleanStart: true}
	if r.Cut {
		k = packet.Connect{ClientID: r.client.NewID(), SessionExpiry: sessionExpiry}
	}
	sub, err := r.subscriber(ctx, k, r.Filter())
	if err != nil {
		return err
	}
	pub, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	t := r.tally(100)
	messages, err := r.beginPublish(pub, r.numbered(t))
	if err != nil {
		return err
	}
	pub.Since = time.Time{} // each answer has its own timeout

	var begin, end time.Time
	var size int
	var failed error
	var over atomic.Bool // publishing failed
	var wg sync.WaitGroup
	t.publishing.Store(true)
	wg.Go(func() {
		defer t.publishing.Store(false)
		begin, end, failed = flood(ctx, pub, messages, &size)
		over.Store(failed != nil)
	})
	r.Enter(Delivery)
	if r.Cut {
		sub, err = r.cut(ctx, t, sub, k, over.Load)
	}
	if err == nil {
		err = r.gather(ctx, t, r.Limit(Delivery), func() bool { return t.complete() || over.Load() }, sub)
	}
	wg.Wait()
	if failed != nil {
		r.Enter(Publish)
		return failed
	}
	r.Result.PublishBytes = size
	if err != nil {
		return err
	}
	r.span(Publish, begin, end)
	if err := r.settle(ctx, t, begin, sub); err != nil {
		return err
	}
	return r.disconnect(ctx, sub)
}

// cut simulates a broken subscriber connection. It receives half of the messages, leaves the next message
// unacknowledged, and aborts the connection. It then returns a new connection. The callback reports whether publishing
// has failed.
func (r *Run) cut(ctx context.Context, t *tally, sub *raw.Conn, k packet.Connect, over func() bool) (*raw.Conn, error) {
	sub.Unreleased = map[uint16]bool{}
	half := func() bool { return t.received >= len(t.seen)/2 || over() }
	if err := r.gather(ctx, t, r.Limit(Delivery), half, sub); err != nil {
		return nil, err
	}
	sub.Timeout = r.quiet()
	_, _ = sub.NextMessage(ctx) // there may be no message
	sub.Abort()
	return r.resume(ctx, k, sub.Unreleased)
}

// resume reconnects and requires that the session exists.
func (r *Run) resume(ctx context.Context, k packet.Connect, unreleased map[uint16]bool) (*raw.Conn, error) {
	c, err := r.connect(ctx, k)
	if err != nil {
		return nil, err
	}
	c.Unreleased = unreleased
	if !c.Connack.SessionPresent && c.Version > packet.V31 { // 3.1 does not report it
		return nil, r.fail(FailResponse, "the server has lost the session")
	}
	r.Enter(Delivery)
	return c, nil
}
