package broker

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/overload"
)

// loadPeriod is how often the broker measures its load.
const loadPeriod = 250 * time.Millisecond

// Load is the broker's load level. An overloaded broker refuses new work first.
type Load = overload.Level

// The load levels.
const (
	// Normal: new connections are accepted.
	Normal Load = overload.Normal
	// Crowded: new clients have to wait for a TLS handshake, for their password to be checked, or for their turn to
	// send a CONNECT. No client is refused yet, because a flood of silent connections could then lock everyone out.
	Crowded Load = overload.Crowded
	// Busy: new connections are refused with reason code 0x89.
	Busy Load = overload.Busy
	// Shedding: QoS 0 messages are dropped too.
	Shedding Load = overload.Shedding
)

// watchLoad measures the load and reviews the slow clients until ctx is done.
func (b *Broker) watchLoad(ctx context.Context) {
	inUse := overload.MemoryInUse
	if f := b.options().memoryInUse; f != nil {
		inUse = f
	}
	timer := time.NewTimer(clock.Aligned(loadPeriod))
	defer timer.Stop()
	b.memoryQueues.renewReads()
	defer b.memoryQueues.reads.Renew(0)
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.memoryQueues.alarm:
			b.trimSlowClients(inUse())
		case <-timer.C:
			timer.Reset(clock.Aligned(loadPeriod))
			b.reviewQueues()
			b.trimSlowClients(inUse())
			b.memoryQueues.renewReads()
			b.updateLoad(inUse)
			b.sampleBacklogs()
			b.logFull(time.Now())
		}
	}
}

// updateLoad measures the lag, the memory and the waiting connections, and updates the load level.
func (b *Broker) updateLoad(inUse func() int64) {
	o := b.options()
	s := overload.Sample{Lag: b.net.Lag(), Budget: o.MaxMemory, Connects: b.net.ConnectLoad()}
	if o.MaxHandshakes == 0 { // a large machine has more slots, but no more processor time for them
		s.Connects.MaxHandshakes = min(s.Connects.MaxHandshakes, DefaultMaxHandshakes)
	}
	if b.cluster != nil {
		s.Backlog = b.cluster.Backlog()
	}
	s.Memory = b.memoryNeeded(inUse, s.Backlog)
	if r, ok := o.Authenticator.(DelayReporter); ok {
		s.AuthWait = r.Wait()
	}
	b.load.Update(s, b.log)
}

// memoryNeeded returns the memory in use. If memory is short, it first releases the caches of the store.
func (b *Broker) memoryNeeded(inUse func() int64, backlog int64) int64 {
	return b.load.MemoryNeeded(inUse, b.options().MaxMemory, backlog, func() {
		if c := b.optional.cacher; c != nil {
			c.ReleaseCaches()
		}
	})
}
