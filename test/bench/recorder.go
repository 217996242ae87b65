//go:build linux

package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// recorded returns a load on the generated configuration. The other brokers get a subscriber that records all messages.
func recorded() Load {
	l := generated("recorded", "the same, but the other brokers have a subscriber that writes a file", pairs(1, 256, 500))
	l.Plan.Count = 200_000
	l.Trial = tryRecorded
	return l
}

// tryRecorded delivers a fixed number of messages, and counts the CPU time until all are recorded. A recorder that
// falls behind thus saves its broker nothing.
func tryRecorded(x *trial) error {
	if err := x.storeRole(); err != nil {
		return err
	}
	x.t.Count = x.load.Plan.Count
	var result *load.Result
	run := func() error {
		result = deliver(x.ctx, x.p.runner(x.load), x.load.Plan, x.t)
		return result.Failed()
	}
	if x.p.name == myelin {
		err := run()
		x.got["cpu"] = float64(result.Usage.CPU.Microseconds()) / float64(max(result.Received, 1))
		return err
	}
	recorder, err := x.startRecorder()
	if err != nil {
		return err
	}
	defer recorder.stop()
	if err := x.awaitRecord(recorder, "first message"); err != nil {
		return err
	}
	before, _, err := recorder.meter()
	if err := errors.Join(err, run()); err != nil {
		return err
	}
	catchingUp, err := x.spent(func() error { return x.awaitRecord(recorder, "last message") })
	after, _, unread := recorder.meter()
	cpu := result.Usage.CPU + catchingUp + after - before
	x.got["cpu"] = float64(cpu.Microseconds()) / float64(result.Received)
	return errors.Join(err, unread)
}

// startRecorder runs mosquitto_sub on the broker's core. Its log gets the time, the topic and the payload of each
// message, without a sync.
func (x *trial) startRecorder() (*process, error) {
	s := x.p.setup
	dir, err := os.MkdirTemp(s.Dir, "recorder-")
	if err != nil {
		return nil, err
	}
	recorder := &process{name: "the recorder", setup: Setup{Dir: dir, Addr: s.Addr}}
	recorder.argv = onCore(x.p.core, []string{
		"mosquitto_sub", "-h", s.Addr.Addr().String(), "-p", fmt.Sprint(s.Addr.Port()), "--cafile", s.CA.File,
		"-u", user(0), "-P", password, "-q", "1", "-t", "bench/#", "-F", "%U %t %p",
	})
	if err := recorder.start(x.ctx, startWithin); err != nil {
		recorder.stop()
		return nil, err
	}
	return recorder, nil
}

// awaitRecord publishes a text again and again, until the recorder has written it.
func (x *trial) awaitRecord(recorder *process, text string) error {
	c, err := x.connect(nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	for range clock.Ticks(x.ctx.Done(), 100*time.Millisecond) {
		file, err := os.ReadFile(recorder.logFile())
		if err != nil || bytes.Contains(file, []byte(text)) {
			return err
		}
		if recorder.alive() != nil {
			return errors.New("the recorder has ended" + recorder.said())
		}
		if _, err := c.Publish(x.ctx, &client.Message{Topic: "bench/mark", Payload: []byte(text), QoS: 1}); err != nil {
			return err
		}
	}
	return x.ctx.Err()
}
