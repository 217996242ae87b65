//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// trial is a run of a load that is more than a plan: with a broker that is killed, or with clients of its own.
type trial struct {
	ctx  context.Context
	load Load
	p    *process
	t    Timing
	got  figures
	api  *api.Caller // see awaitAPI
}

// trying runs a load that is a trial.
func trying(ctx context.Context, l Load, p *process, t Timing) (figures, error) {
	x := &trial{ctx: ctx, load: l, p: p, t: t, got: figures{}}
	err := l.Trial(x)
	return x.got, err
}

// restart kills the broker and starts it again.
func (x *trial) restart() error {
	x.p.kill()
	from := time.Now()
	if err := x.p.start(x.ctx, x.t.Limit); err != nil {
		return fmt.Errorf("restart %s: %w", x.p.name, err)
	}
	x.got["restart"] = time.Since(from).Seconds()
	return nil
}

// resident records the broker's resident memory in MB once it has settled.
func (x *trial) resident(key string) error {
	n, err := x.rest()
	x.got[key] = n / 1e6
	return err
}

// rest returns the broker's resident memory once it has settled.
func (x *trial) rest() (float64, error) {
	if err := clock.Sleep(x.ctx, x.t.Settle); err != nil {
		return 0, err
	}
	_, rss, err := x.p.meter()
	return float64(rss), err
}

func (x *trial) atPeak() error {
	n, err := x.p.peak()
	x.got["peak"] = float64(n) / 1e6
	return err
}

// connect makes a client.
func (x *trial) connect(change func(*client.Options)) (*client.Client, error) {
	o := x.p.options(x.load.Version)
	o.NoReconnect = true
	if change != nil {
		change(&o)
	}
	return client.Dial(x.ctx, o.Servers[0], o)
}

// tryStore publishes to offline sessions, kills the broker meanwhile, and resumes all sessions.
func tryStore(x *trial) error {
	plan := x.load.Plan
	plan.WarmUp = x.t.Warm
	plan.Duration = x.t.Measure
	return x.offline(plan, 0, func(context.Context) error { return x.restart() })
}

// tryQueued publishes until enough messages are queued, kills the broker, and resumes a few sessions.
func tryQueued(x *trial) error {
	err := x.offline(x.load.Plan, 10, func(context.Context) error {
		if err := x.resident("rss"); err != nil {
			return err
		}
		if err := x.restart(); err != nil {
			return err
		}
		return x.resident("rss-after")
	})
	return errors.Join(err, x.atPeak())
}

// offline runs an offline load with an outage, and then resumes the given number of sessions.
func (x *trial) offline(plan load.Plan, back int, outage func(context.Context) error) error {
	r := x.p.runner(x.load)
	r.Back = back
	r.Outage = outage
	res := r.Run(x.ctx, complete(plan, x.t))
	if res.Err != nil {
		return res.Err
	}
	x.got["rate"] = res.Rate()
	x.got["cpu"] = float64(res.Usage.Message) / 1e3
	x.got["lost"] = float64(res.Faults.Lost)
	x.got["lost-share"] = 100 * x.got["lost"] / float64(max(res.Faults.Lost+res.Return.Received, 1))
	if f := res.Faults; f.Duplicated+f.Reordered > 0 {
		return fmt.Errorf("%d messages duplicated, %d out of order", f.Duplicated, f.Reordered)
	}
	return nil
}

// tryMany makes sessions, kills the broker, and sees whether a few of them are still there.
func tryMany(x *trial) error {
	from := time.Now()
	if err := x.leave(x.load.Plan.Subscribers, session); err != nil {
		return err
	}
	x.got["made"] = float64(x.load.Plan.Subscribers) / time.Since(from).Seconds()
	if err := errors.Join(x.resident("rss"), x.restart(), x.resident("rss-after"), x.atPeak()); err != nil {
		return err
	}
	const some = 100
	for i := range some {
		c, err := x.back(i, nil)
		if err != nil {
			return err
		}
		s, _ := c.Session()
		if err := c.Close(); err != nil {
			return err
		}
		if !s.Connack.SessionPresent {
			return fmt.Errorf("session %d of %d is gone", i, some)
		}
	}
	return nil
}

// tryAlone publishes one message at a time. For comparison, it appends the same bytes to a file on the same disk and
// syncs it between two messages.
func tryAlone(x *trial) error {
	if err := x.leave(1, session); err != nil {
		return err
	}
	c, err := x.connect(nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	f, err := os.Create(filepath.Join(x.p.setup.Dir, "bare"))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	m := client.Message{Topic: session(0), Payload: make([]byte, x.load.Plan.Size), QoS: 1}
	b := make([]byte, len(m.Payload)+len(m.Topic)+7) // as a packet
	var acks, syncs []float64
	const enough = 10 // for a median
	for end := time.Now().Add(x.t.Warm + x.t.Measure); time.Now().Before(end) || len(acks) < enough; {
		from := time.Now()
		if _, err := c.Publish(x.ctx, &m); err != nil {
			return err
		}
		acks = append(acks, float64(time.Since(from))/1e3)
		from = time.Now()
		if _, err := f.Write(b); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		syncs = append(syncs, float64(time.Since(from))/1e3)
	}
	x.got["ack"], x.got["sync"] = load.Median(acks), load.Median(syncs)
	x.got["ratio"] = x.got["ack"] / x.got["sync"]
	return nil
}

// tryWide publishes a few messages to all sessions, and measures how much the broker writes. Almost all of that goes to
// the disk.
func tryWide(x *trial) error {
	const messages, some = 20, 100
	all := func(int) string { return "bench/all" }
	if err := x.leave(x.load.Plan.Subscribers, all); err != nil {
		return err
	}
	c, err := x.connect(nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	before, err := x.p.wrote()
	if err != nil {
		return err
	}
	var acks []float64
	m := client.Message{Topic: all(0), Payload: make([]byte, x.load.Plan.Size), QoS: 1}
	for range messages {
		from := time.Now()
		if _, err := c.Publish(x.ctx, &m); err != nil {
			return err
		}
		acks = append(acks, float64(time.Since(from))/1e6)
	}
	after, err := x.p.wrote()
	if err != nil {
		return err
	}
	x.got["ack"], x.got["slowest"] = load.Median(acks), slices.Max(acks)
	x.got["payloads"] = float64(after-before) / messages / float64(x.load.Plan.Size)
	var arrived atomic.Int64
	for i := range some {
		s, err := x.back(i, func(*client.Received) { arrived.Add(1) })
		if err != nil {
			return err
		}
		defer func() { _ = s.Close() }()
	}
	for end := time.Now().Add(x.t.Stall); arrived.Load() < messages*some && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	x.got["lost"] = float64(messages*some - arrived.Load())
	return nil
}
