package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// ops is a run of a load whose clients perform one operation after another, such as connecting or subscribing.
type ops struct {
	*bench
	conns []Conn // Subscribe

	next   atomic.Uint64 // next operation
	done   atomic.Uint64
	failed atomic.Uint64
}

// maxInitialFailures is the limit on failed operations at the start of a run. If it is reached before any operation has
// succeeded, the run is aborted.
const maxInitialFailures = 10

func (o *ops) run(ctx context.Context) (err error) {
	do := o.reconnect
	if o.plan.Load == Subscribe {
		do = o.resubscribe
		o.conns, err = o.connectAll(ctx, o.plan.Clients, func(i int) role {
			return o.role("c", i)
		}, func(context.Context, int, Conn) error { return nil })
		defer o.closeAll(ctx, o.conns)
		if err != nil {
			return err
		}
	}
	err = o.measure(ctx, do)
	o.res.Faults.Failed = o.failed.Load()
	return err
}

// measure runs the operations of all clients for the planned time.
func (o *ops) measure(ctx context.Context, do func(context.Context, int, uint64) (time.Duration, error)) error {
	o.begin()
	first, err := o.read() // read again after the warm-up, if there is one
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for i := range o.plan.Clients {
		wg.Go(func() {
			if err := o.client(ctx, i, do); err != nil {
				cancel(err)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		wg.Wait()
		close(done)
	}()
	var last uint64
	fill := func(i *Interval) {
		n := o.done.Load()
		i.Sent = n - last
		last = n
		i.Corrected, i.Raw = o.main.collect()
	}
	stop := o.every(PhaseWarmUp, fill)
	until := func(at int64) {
		select {
		case <-done:
		case <-time.After(time.Duration(max(at-o.clock(), 0))):
		}
	}
	until(o.from.Load())
	stop()
	if o.plan.WarmUp > 0 {
		first, err = o.read()
		first.sent = o.done.Load()
	}
	stop = o.every(PhaseMeasure, fill)
	if to := o.to.Load(); to > 0 {
		until(to)
	} else {
		<-done
	}
	end, errEnd := o.read()
	end.sent = o.done.Load()
	<-done // operations in progress finish
	stop()
	if err := cmp.Or(err, errEnd); err != nil {
		return err
	}
	o.account(first, end)
	return context.Cause(ctx)
}

// client performs one operation after another. An error ends the run.
func (o *ops) client(ctx context.Context, i int, do func(context.Context, int, uint64) (time.Duration, error)) error {
	for turn := uint64(0); ; turn++ {
		due := o.clock()
		if o.plan.Open() {
			due = o.timetable.due(o.next.Add(1) - 1)
			if to := o.to.Load(); to > 0 && due >= to {
				return nil
			}
			if clock.Sleep(ctx, time.Duration(due-o.clock())) != nil {
				return nil
			}
		}
		if to := o.to.Load(); ctx.Err() != nil || (to > 0 && o.clock() >= to) || o.admit(due, 1) == 0 {
			return nil
		}
		at := o.clock()
		took, err := do(ctx, i, turn)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			o.note(err)
			failed := o.failed.Add(1)
			if failed >= maxInitialFailures && o.done.Load() == 0 {
				return err
			}
			if clock.Sleep(ctx, 10*time.Millisecond) != nil { // do not flood a broker that refuses
				return nil
			}
			continue
		}
		o.done.Add(1)
		if o.measured(due) {
			o.main.add(i, 1, at-due+int64(took), int64(took))
			if o.lag != nil {
				o.lag.add(i, 1, at-due, 0)
			}
		}
	}
}

// reconnect measures connecting, and then disconnects.
func (o *ops) reconnect(ctx context.Context, i int, _ uint64) (time.Duration, error) {
	at := time.Now()
	c, err := o.Target.connect(ctx, role{id: o.role("c", i).id})
	if err != nil {
		return 0, err
	}
	took := time.Since(at)
	o.open.Add(1)
	defer o.open.Add(-1)
	return took, disconnect(ctx, c)
}

// resubscribe measures subscribing, and then unsubscribes.
func (o *ops) resubscribe(ctx context.Context, i int, turn uint64) (time.Duration, error) {
	filter := fmt.Sprintf("%s/%d/%d", o.prefix, i, turn%uint64(max(o.plan.Topics, 1)))
	at := time.Now()
	if err := subscribe(ctx, o.conns[i], func(*client.Received) {}, o.plan.QoS, filter); err != nil {
		return 0, err
	}
	took := time.Since(at)
	if err := o.conns[i].Unsubscribe(ctx, filter); err != nil {
		return 0, fmt.Errorf("unsubscribe: %w", err)
	}
	return took, nil
}
