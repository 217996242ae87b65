//go:build linux

package bench

import (
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

const (
	visitors   = 20 // client identifiers
	visitPause = 50 * time.Millisecond
)

// quiet returns the load of a broker that idles, and is then visited by battery devices.
func quiet() Load {
	return Load{
		Name: "quiet", Title: "the generated configuration, mostly idle", Plan: load.Plan{Clients: 100},
		Users: 1, Rules: true, Init: true, Keep: true, Trial: tryQuiet,
		Figures: slices.Concat(memoryFigures, []Figure{
			{"wakeups", "wake-ups a second without clients"},
			{"sensor-cpu", "CPU time of a visit with a will, µs"},
			{"sensor-bytes", "bytes that such a visit writes to the disk"},
			{"esphome-cpu", "CPU time of a visit like ESPHome's, µs"},
			{"esphome-bytes", "bytes that such a visit writes to the disk"},
		}),
		Aims: aims{"wakeups": "30"},
	}
}

func tryQuiet(x *trial) error {
	if err := errors.Join(x.measureMemory(), x.measureWakeups()); err != nil {
		return err
	}
	return errors.Join(x.measureVisits("sensor", sensorVisit), x.measureVisits("esphome", espHomeVisit))
}

// measureVisits records the CPU time and the written bytes of one kind of visit.
func (x *trial) measureVisits(kind string, visitOf func(device int) visit) error {
	visits := x.load.Plan.Clients
	before, err := x.p.wroteToDisk()
	if err != nil {
		return err
	}
	cpu, err := x.spent(func() (err error) {
		for i := 0; i < visits && err == nil; i++ {
			err = errors.Join(x.play(visitOf(i%visitors)), clock.Sleep(x.ctx, visitPause))
		}
		return err
	})
	if err != nil {
		return err
	}
	last := visit{device: "last"}
	last.retain("state", 1, kind) // QoS 1 makes Myelin write all that it has postponed
	if err := x.play(last); err != nil {
		return err
	}
	after, err := x.p.wroteToDisk()
	x.got[kind+"-cpu"] = float64(cpu.Microseconds()) / float64(visits)
	x.got[kind+"-bytes"] = float64(after-before) / float64(visits)
	return err
}

// allowPlain lets the stored user connect without TLS.
func (x *trial) allowPlain() error {
	if x.p.name != myelin {
		return nil
	}
	return x.call("user-set", map[string]any{"user": user(0), "plain": true})
}

// measureWakeups records the wake-ups of a broker without clients.
func (x *trial) measureWakeups() error {
	before, err := x.p.wakeups()
	if err := errors.Join(err, clock.Sleep(x.ctx, x.t.Settle)); err != nil {
		return err
	}
	after, err := x.p.wakeups()
	x.got["wakeups"] = float64(after-before) / x.t.Settle.Seconds()
	return err
}
