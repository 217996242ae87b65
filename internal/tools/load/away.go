package load

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// comeBack reconnects the sessions that were offline, waits for their queued messages, and then ends the sessions.
func (f *flow) comeBack(ctx context.Context) error {
	n := f.returning()
	conns := make([]Conn, n)
	before := f.sums()
	began := before.at
	err := Parallel(ctx, n, f.plan.Ramp, func(ctx context.Context, i int) error {
		r := f.subscriber(i)
		r.resume = true
		r.handler = f.subs[i].handle
		c, err := f.Target.connect(ctx, r)
		if err != nil {
			return err
		}
		conns[i] = c
		f.open.Add(1)
		return nil
	})
	wanted := before.acked
	if f.Outage != nil {
		wanted = 0
		for _, p := range f.pubs {
			for t := range n {
				wanted += p.promised(t)
			}
		}
	}
	// After an outage more messages can arrive than were acknowledged, because acknowledgements were lost. Such extra
	// messages do not make up for a missing acknowledged message. Wait one more second to receive them.
	for err == nil {
		idle := time.Duration(f.clock() - max(f.progressed(), began))
		complete := f.kept() >= wanted && (f.Outage == nil || idle >= time.Second)
		if idle >= f.plan.Grace || complete {
			break
		}
		if clock.Sleep(ctx, 2*time.Millisecond) != nil {
			err = context.Cause(ctx)
			break
		}
		if f.clock()-before.at > int64(time.Second) {
			before = f.interval(PhaseReturn, before)
		}
	}
	f.interval(PhaseReturn, before)
	f.res.Return = &Return{Sessions: n, Received: f.sums().received, Took: time.Duration(max(f.progressed()-began, 0))}
	f.closeAll(ctx, conns)
	return err
}

// kept returns how many messages the offline sessions have received from the broker's queues since they reconnected.
func (f *flow) kept() (n uint64) {
	for _, s := range f.subs {
		n += s.kept.Load()
	}
	return n
}

// returning returns the number of sessions that reconnect.
func (f *flow) returning() int {
	if f.Back > 0 {
		return min(f.Back, f.plan.Subscribers)
	}
	return f.plan.Subscribers
}

// outage stops and restarts the broker. The publishers' connections break and are not renewed.
func (f *flow) outage(ctx context.Context) error {
	f.closing.Store(true)
	err := f.Outage(ctx)
	f.halt()
	f.endLoops()
	f.closeAll(ctx, f.conns)
	f.conns = nil
	return err
}

// forget removes the sessions from the broker, if it can be reached.
func (f *flow) forget(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = Parallel(ctx, f.plan.Subscribers, 0, func(ctx context.Context, i int) error {
		c, err := f.Target.connect(ctx, role{id: f.subscriber(i).id})
		if err != nil {
			return err
		}
		return disconnect(ctx, c)
	})
}
