//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// synced measures clusters that sync a message before they acknowledge it.
type synced struct {
	plan     ClusterPlan
	sessions int
	progress *log.Logger
}

// syncedPairs is the number of publishers and of subscribers. RabbitMQ is slow to create more in each round.
const syncedPairs = 20

// syncedPace is the rate of the paced loads, in messages per second. Three nodes of RabbitMQ can keep it.
const syncedPace = 500

// rows lists the results of measure.
func (s synced) rows() []Figure {
	sessions := number(float64(s.sessions)) + " sessions"
	paced := number(syncedPace) + " messages/s"
	return []Figure{
		{"online-paced-cpu", paced + ": CPU time for a message to an online session, µs"},
		{"offline-paced-cpu", paced + ": CPU time for a message to an offline session, µs"},
		{"online-cpu", "full speed: CPU time for a message to an online session, µs"},
		{"online-rate", "such messages per second"},
		{"offline-cpu", "full speed: CPU time for a message to an offline session, µs"},
		{"offline-rate", "such messages per second"},
		{"sessions-memory", "resident memory with " + sessions + ", MiB"},
		{"empty-cpu", "CPU at rest without sessions, % of a core"},
		{"sessions-cpu", "CPU at rest with " + sessions + ", % of a core"},
		{"pause", "pause after the leader is killed, s"},
	}
}

// measure takes all results from the running nodes of a cluster. Memory comes before the loads, which inflate it.
func (s synced) measure(ctx context.Context, c Cluster, all nodes) (figures, error) {
	got := figures{}
	deliver := func(key string, kind load.Kind, rate float64) error {
		plan := fan(kind, syncedPairs, syncedPairs, 1, 256, c.window)
		plan.Rate = rate
		plan.Durable = kind == load.P2P
		medians, err := s.plan.medians(ctx, all, plan)
		got[key+"-cpu"] = medians["total-cpu"]
		got[key+"-rate"] = medians["rate"]
		return err
	}
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"rest without sessions", func() error { return s.rest(ctx, all, "empty", got) }},
		{"create sessions", func() error { return s.createSessions(ctx, all) }},
		{"rest with sessions", func() error { return s.rest(ctx, all, "sessions", got) }},
		{"publish slowly to online sessions", func() error { return deliver("online-paced", load.P2P, syncedPace) }},
		{"publish slowly to offline sessions", func() error { return deliver("offline-paced", load.Offline, syncedPace) }},
		{"publish to online sessions", func() error { return deliver("online", load.P2P, 0) }},
		{"publish to offline sessions", func() error { return deliver("offline", load.Offline, 0) }},
		{"kill the leader, if any", func() error { return s.killLeader(ctx, c, all, got) }},
	} {
		s.progress.Print(step.name)
		if err := step.run(); err != nil {
			return nil, fmt.Errorf("%s: %w%s", step.name, err, all[0].said())
		}
	}
	return got, nil
}

// restTime is how long the CPU at rest is measured. By default it covers two ticks of RabbitMQ's queues.
func (s synced) restTime() time.Duration { return 5 * s.plan.Measure }

// rest lets the nodes settle, and records their CPU and memory.
func (s synced) rest(ctx context.Context, all nodes, key string, got figures) error {
	if err := clock.Sleep(ctx, 3*s.plan.Measure); err != nil {
		return err
	}
	from := time.Now()
	before, _, err := all.meter()
	if err := errors.Join(err, clock.Sleep(ctx, s.restTime())); err != nil {
		return err
	}
	after, resident, err := all.meter()
	got[key+"-cpu"] = 100 * float64(after-before) / float64(time.Since(from))
	got[key+"-memory"] = float64(resident >> 20)
	return err
}

func (s synced) createSessions(ctx context.Context, all nodes) error {
	return load.Parallel(ctx, s.sessions, 0, func(_ context.Context, i int) error {
		return all[i%len(all)].createSession(session(i), session(i), joinWithin)
	})
}

// killLeader records how long a follower cannot acknowledge messages for an offline session.
func (s synced) killLeader(ctx context.Context, c Cluster, all nodes, got figures) error {
	if len(all) == 1 {
		return nil
	}
	leader, err := c.leader(ctx, all)
	if err != nil {
		return err
	}
	if err := all[leader].createSession("pause", silenceTopic, joinWithin); err != nil {
		return err
	}
	pause, err := all[(leader+1)%len(all)].silenceAfter(ctx, all[leader].kill, s.plan.Measure)
	got["pause"] = pause.Seconds()
	return err
}

// meter returns the sums of the nodes' CPU time and resident memory.
func (all nodes) meter() (cpu time.Duration, resident int64, _ error) {
	for _, p := range all {
		used, rss, err := p.meter()
		if err != nil {
			return 0, 0, err
		}
		cpu += used
		resident += rss
	}
	return cpu, resident, nil
}
