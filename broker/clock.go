package broker

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// now returns the time that all limits and timeouts of the broker use, in Unix nanoseconds. Unlike the wall clock it
// never jumps; see package clock.
func (b *Broker) now() int64 {
	if at := b.testNow.Load(); at != 0 {
		return at
	}
	return b.clock.Now()
}

// wall converts a time of the broker's clock, in Unix nanoseconds, to wall-clock time.
func (b *Broker) wall(at int64) time.Time { return b.clock.Wall(at) }

// wallSecond converts a time of the broker's clock, in Unix seconds, to wall-clock time. The result for a given
// argument changes only if the wall clock is set.
func (b *Broker) wallSecond(at uint32) time.Time {
	return b.wall(int64(at)*1e9 + 5e8).Truncate(time.Second)
}

// timeKeeper is a store that has to know when the wall clock was set.
type timeKeeper interface{ KeepTime() }

// watchClock notices when the machine was suspended or its clock was set.
func (b *Broker) watchClock(ctx context.Context) {
	for range clock.AlignedTicks(ctx.Done(), time.Second) {
		b.checkClock()
		b.disconnectSlowest()
	}
}

func (b *Broker) checkClock() {
	x := b.clock.Check()
	if x.Slept > 0 {
		b.log.Info("the machine was suspended", "for", x.Slept.Round(time.Second).String())
		b.net.Resumed()
		b.expirer.wakeUp()
	}
	if x.Jump == 0 {
		return
	}
	b.log.Warn("the system clock was set, which does not affect sessions, limits and timeouts", "by", x.Jump.Round(time.Second).String())
	if k := b.optional.time; k != nil {
		k.KeepTime()
	}
	b.registry.eachConnected(func(c *conn) { c.signal(sigCredentialsExpired) }) // credentials expire by the wall clock
}
