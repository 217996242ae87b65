//go:build linux

package bench

import (
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	visitors   = 50 // client identifiers
	visitPause = 50 * time.Millisecond
)

// quiet returns the load of a broker that idles, and is then visited by battery devices.
func quiet() Load {
	return Load{
		Name: "quiet", Title: "the generated configuration with little to do", Plan: load.Plan{Clients: 400},
		Users: 1, Rules: true, Init: true, Keep: true, Once: true, Trial: tryQuiet,
		Figures: []Figure{
			{"wakeups", "wake-ups a second without clients"},
			{"visit", "CPU time of a visit without a will, µs"},
			{"written", "bytes that such a visit writes to the disk"},
		},
		Aims: aims{"wakeups": "30", "visit": "twice Mosquitto's", "written": "2,000"},
	}
}

func tryQuiet(x *trial) error {
	if err := errors.Join(x.storeRole(), x.allowPlain(), x.countWakeups()); err != nil {
		return err
	}
	visits := x.load.Plan.Clients
	before, err := x.p.wroteToDisk()
	if err != nil {
		return err
	}
	cpu, err := x.spent(func() (err error) {
		for i := 0; i < visits && err == nil; i++ {
			err = errors.Join(x.visit(i%visitors, 0), clock.Sleep(x.ctx, visitPause))
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := x.visit(0, 1); err != nil { // Myelin now writes all that it has postponed
		return err
	}
	after, err := x.p.wroteToDisk()
	x.got["visit"] = float64(cpu.Microseconds()) / float64(visits)
	x.got["written"] = float64(after-before) / float64(visits)
	return err
}

// allowPlain lets the stored user connect without TLS.
func (x *trial) allowPlain() error {
	if x.p.name != myelin {
		return nil
	}
	return x.call("user-set", map[string]any{"user": user(0), "plain": true})
}

func (x *trial) countWakeups() error {
	if err := clock.Sleep(x.ctx, x.t.Settle); err != nil {
		return err
	}
	before, err := x.p.wakeups()
	if err := errors.Join(err, clock.Sleep(x.ctx, x.t.Settle)); err != nil {
		return err
	}
	after, err := x.p.wakeups()
	x.got["wakeups"] = float64(after-before) / x.t.Settle.Seconds()
	return err
}

// visit connects a device, publishes one retained reading, and disconnects.
func (x *trial) visit(device int, qos packet.QoS) error {
	c, err := x.connect(func(o *client.Options) {
		o.ClientID = fmt.Sprint("sensor", device)
		o.CleanStart = true
	})
	if err != nil {
		return err
	}
	_, err = c.Publish(x.ctx, &client.Message{Topic: fmt.Sprint("bench/", device), Payload: []byte(`{"t":21.5}`), QoS: qos, Retain: true})
	return errors.Join(err, c.Disconnect(x.ctx))
}
