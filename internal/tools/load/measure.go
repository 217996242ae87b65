package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// measure sends messages for the planned time, waits for the messages still in flight, and records the result.
func (f *flow) measure(ctx context.Context) error {
	f.begin()
	// Without a warm-up the measurement starts here. Otherwise watch reads the usage again.
	first, err := f.readFlow()
	if err != nil {
		return err
	}
	var last reading
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	var wg sync.WaitGroup
	for i, w := range f.workers {
		w.timetable = f.timetable.part(i, len(w.pubs), len(f.pubs))
		for _, p := range w.pubs {
			p.complete(0, 0) // in a closed loop, this marks the publisher as ready
		}
		if w.loop == nil {
			wg.Go(func() { w.run(ctx) })
			continue
		}
		wg.Add(1)
		f.looping.Go(func() { w.loop.run(ctx, wg.Done) })
	}
	go func() {
		wg.Wait()
		close(done)
	}()
	err = f.watch(ctx, done, &first, &last)
	if err == nil && f.Outage != nil && f.plan.Duration > 0 {
		err = f.outage(ctx)
	}
	f.halt()
	if err != nil {
		cancel()
	}
	late := time.AfterFunc(2*overtime, cancel)
	<-done
	late.Stop()
	f.closing.Store(false) // after an outage
	if err == nil && f.conns != nil {
		f.drain()
	}
	endedByCount := f.plan.Duration == 0 || (f.Outage == nil && f.reachedCount())
	if endedByCount && err == nil { // the last message ends the measurement
		last, err = f.readFlow()
		last.at = max(f.progressed(), first.at+1)
		if err == nil && f.Outage != nil {
			err = f.outage(ctx)
			f.closing.Store(false)
		}
	}
	if err != nil && f.clock() > f.from.Load() { // keep the partial measurement
		var gone error
		if last, gone = f.readFlow(); gone != nil {
			last.cpu = first.cpu
			last.rss = first.rss
		}
	}
	if last.at > first.at {
		f.account(first, last)
	}
	if err == nil && endedByCount && f.plan.WarmUp > 0 && f.Outage == nil {
		f.recount()
	}
	return err
}

// recount sets the totals of a run that Plan.Count has ended to those of the counted messages. The reading at the end
// of the warm-up cannot tell these from the earlier messages that are still in flight.
func (f *flow) recount() {
	f.ack.collect()
	f.main.collect()
	f.res.Sent = f.plan.Count
	f.res.Acked = uint64(f.ack.total.Count())
	f.res.Received = uint64(f.main.total.Count())
	if f.plan.Open() { // the last message has an interval of the schedule, too
		f.res.Measured = max(f.res.Measured, time.Duration(float64(f.plan.Count)/float64(f.plan.Rate)*float64(time.Second)))
	}
}

// watch reports progress each second until the time is up or the workers are done. It takes two snapshots of the
// counters: *first when the warm-up ends, and *last when the measurement ends.
func (f *flow) watch(ctx context.Context, done <-chan struct{}, first, last *reading) (err error) {
	phase := PhaseWarmUp
	from := f.from.Load()
	to := f.to.Load()
	if f.plan.WarmUp == 0 {
		phase = PhaseMeasure
	}
	before := f.sums()
	next := before.at + int64(time.Second)
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		now := f.clock()
		over := to > 0 && now >= to
		begins := phase == PhaseWarmUp && now >= from
		if now >= next || over || (begins && now > before.at) {
			before = f.interval(phase, before)
			next = max(next, now-int64(time.Second)) + int64(time.Second)
			if err := f.writeOff(); err != nil {
				return err
			}
		}
		if begins {
			phase = PhaseMeasure
			if *first, err = f.readFlow(); err != nil {
				return err
			}
		}
		if over {
			*last, err = f.readFlow()
			return err
		}
		wake := next
		if phase == PhaseWarmUp {
			wake = min(wake, from)
		}
		if to > 0 {
			wake = min(wake, to)
		}
		t.Reset(time.Duration(max(wake-f.clock(), 0)))
		select {
		case <-t.C:
		case <-done:
			f.interval(phase, before)
			if err := f.early(ctx); err != nil {
				return err
			}
			*last, err = f.readFlow()
			return err
		case <-ctx.Done():
			f.interval(phase, before)
			return context.Cause(ctx)
		}
	}
}

// early is called when the workers have stopped before the planned duration is over. It returns nil if they stopped
// because they had sent Plan.Count messages, and otherwise an error with the cause.
func (f *flow) early(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if f.reachedCount() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return fmt.Errorf("no publishers remain: %w", f.first)
}

func (f *flow) reachedCount() bool { return f.plan.Count > 0 && f.taken.Load() >= f.plan.Count }

// sums returns the message counts of all clients added together, stamped with the current time.
func (f *flow) sums() (r reading) {
	for _, p := range f.pubs {
		r.sent += p.sent.Load()
		r.acked += p.acked.Load()
	}
	for _, s := range f.subs {
		r.received += s.got.Load()
	}
	r.at = f.clock()
	return r
}

func (f *flow) readFlow() (reading, error) {
	r, err := f.read()
	s := f.sums()
	r.sent = s.sent
	r.acked = s.acked
	r.received = s.received
	return r, err
}

// interval reports the progress made since the given snapshot of the counters. It returns a new snapshot for the next
// call.
func (f *flow) interval(phase string, before reading) reading {
	s := f.sums()
	i := Interval{
		Phase: phase, End: time.Duration(s.at), Length: time.Duration(s.at - before.at),
		Sent: s.sent - before.sent, Acked: s.acked - before.acked, Received: s.received - before.received,
	}
	i.Corrected, i.Raw = f.main.collect()
	if corrected, raw := f.ack.collect(); f.plan.receivers() == 0 {
		i.Corrected = corrected
		i.Raw = raw
	}
	for _, r := range f.subs {
		i.Duplicated += r.duplicated.Load()
		i.Reordered += r.reordered.Load()
	}
	f.emit(i)
	return s
}

// halt stops sending.
func (f *flow) halt() {
	if !f.stopped.Swap(true) {
		close(f.stop)
	}
}

// writeOff keeps lost messages from stalling a closed-loop load, in which a publisher waits for earlier messages before
// it sends more. If a publisher has made no progress for the grace period, writeOff gives up on its outstanding
// messages so that it can send again.
//
// At QoS 1 and 2, writeOff returns an error if the whole run has made no progress for two grace periods.
func (f *flow) writeOff() error {
	if f.plan.Open() {
		return nil
	}
	now := f.clock()
	grace := int64(f.grace())
	if now-max(f.progressed(), f.timetable.first) > 2*grace && f.plan.QoS > 0 {
		return fmt.Errorf("no response for %v", time.Duration(2*grace))
	}
	for _, p := range f.pubs {
		acks, deliveries := p.underway()
		if acks+deliveries > 0 && now-max(p.at.Load(), p.off, f.timetable.first) > grace {
			p.off = now
			p.complete(acks, deliveries)
		}
	}
	return nil
}

// grace returns how long to wait for outstanding messages when nothing arrives. At QoS 0, where loss is normal, the
// wait is at most a second unless Lossless is set.
func (f *flow) grace() time.Duration {
	if f.plan.QoS == 0 && !f.Lossless {
		return min(f.plan.Grace, time.Second)
	}
	return f.plan.Grace
}

// drain waits for the messages in flight. It gives up if nothing arrives for the grace period. Messages that were
// written off may only be slow, and their number is unknown, so drain then waits until nothing arrives any more.
func (f *flow) drain() {
	wroteOff := slices.ContainsFunc(f.pubs, func(p *publisher) bool { return p.off > 0 })
	before := f.sums()
	begin := before
	for (wroteOff || f.underway() > 0) && f.clock()-max(f.progressed(), begin.at) < int64(f.grace()) {
		time.Sleep(time.Millisecond)
		if f.clock()-before.at > int64(time.Second) {
			before = f.interval(PhaseDrain, before)
		}
	}
	if s := f.sums(); s.received != before.received || s.acked != before.acked {
		f.interval(PhaseDrain, before)
	}
}

// underway returns the number of outstanding deliveries and acknowledgements.
func (f *flow) underway() (n int64) {
	for _, p := range f.pubs {
		acks, deliveries := p.underway()
		n += acks + deliveries
	}
	return n
}

// progressed returns the time of the latest acknowledgement or delivery, on the run's clock.
func (f *flow) progressed() (at int64) {
	for _, p := range f.pubs {
		at = max(at, p.at.Load())
	}
	return at
}
