//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// tryRetained publishes retained messages, restarts the broker, and subscribes to all of them while live messages flow.
func tryRetained(x *trial) error {
	c, err := x.connect(nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	total := int(x.load.Plan.Count)
	first := total / 100 // these cause one-time costs, and are not counted
	if err := x.retain(c, 0, first); err != nil {
		return err
	}
	_, some, err := x.p.meter()
	if err != nil {
		return err
	}
	from := time.Now()
	if err := x.retain(c, first, total); err != nil {
		return err
	}
	n := float64(total - first)
	x.got["made"] = n / time.Since(from).Seconds()
	all, err := x.rest()
	if err != nil {
		return err
	}
	x.got["bytes"] = (all-float64(some))/n - float64(x.load.Plan.Size)
	if err := x.restart(); err != nil {
		return err
	}
	return errors.Join(x.late(total), x.atPeak())
}

// retain publishes the retained messages from … to-1, and waits for their acknowledgements.
func (x *trial) retain(c *client.Client, from, to int) error {
	m := client.Message{Payload: make([]byte, x.load.Plan.Size), QoS: 1, Retain: true}
	left := atomic.Int64{}
	left.Store(int64(to - from))
	done := make(chan error, 1)
	for i := from; i < to; i++ {
		m.Topic = fmt.Sprintf("retained/%d/%d", i%1000, i)
		if err := c.PublishAsync(x.ctx, &m, func(_ client.Receipt, err error) {
			if left.Add(-1) == 0 || err != nil {
				select {
				case done <- err:
				default:
				}
			}
		}); err != nil {
			return err
		}
	}
	return <-done
}

// sips reads little at a time, so that live messages do not wait in the generator while it handles retained ones.
type sips struct{ net.Conn }

func (s sips) Read(b []byte) (int, error) { return s.Conn.Read(b[:min(len(b), 4<<10)]) }

// late measures the latency of live messages while a subscriber receives all retained ones.
func (x *trial) late(total int) error {
	live := complete(load.Plan{
		Load:        load.P2P,
		Publishers:  1,
		Subscribers: 1,
		Size:        load.HeaderSize,
		Rate:        1000,
		Duration:    x.t.Measure,
	}, x.t)
	alone := deliver(x.ctx, x.p.runner(x.load), live, x.t)
	if err := alone.Failed(); err != nil {
		return err
	}
	live.Duration = x.t.Limit
	var beside *load.Result
	stop := background.Start(x.ctx, func(ctx context.Context) { beside = x.p.runner(x.load).Run(ctx, live) })
	defer stop()

	c, err := x.connect(func(o *client.Options) {
		o.Inline = true
		o.Lend = true
		o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			return sips{c}, err
		}
	})
	if err != nil {
		return err
	}
	defer c.Close()
	seen := make([]bool, total)
	had := 0
	receiving, finish := context.WithCancelCause(x.ctx)
	defer finish(nil)
	from := time.Now()
	_, err = c.Subscribe(x.ctx, func(m *client.Received) {
		if !m.Retain {
			return // a live one
		}
		i, err := strconv.Atoi(m.Topic[strings.LastIndexByte(m.Topic, '/')+1:])
		if err != nil || i >= total || seen[i] {
			finish(fmt.Errorf("retained message %s came twice, or was never sent", m.Topic))
			return
		}
		seen[i] = true
		had++
		if had == total {
			finish(io.EOF)
		}
	}, client.Filter("#", 0))
	if err != nil {
		return err
	}
	<-receiving.Done()
	if err := context.Cause(receiving); err != io.EOF {
		return err
	}
	x.got["delivered"] = float64(total) / time.Since(from).Seconds()
	stop()
	x.got["alone"], x.got["beside"] = latency(alone.Latency, 50), latency(beside.Latency, 50)
	x.got["ratio"] = x.got["beside"] / x.got["alone"]
	return nil
}
