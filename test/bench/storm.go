//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// stormDevices is the size of a storm, unless -storm gives another.
const stormDevices = 10_000

// stormLimit is the longest time that a storm may take.
const stormLimit = 2 * time.Minute

// storm describes devices that all connect at once, as after an outage.
type storm struct {
	spread time.Duration // in which they begin
	delay  time.Duration // that a device needs for the broker's first answer
	limit  time.Duration // after which the run ends, even if some are not connected
}

// stormLoads lists the reconnect storms of n devices, one for each type of key.
func stormLoads(n int) []Load {
	s := storm{spread: time.Second, delay: 3 * time.Second, limit: stormLimit}
	one := func(name, key string, rsa bool) Load {
		return Load{
			Name: name, Title: number(float64(n)) + " devices, " + key, Plan: load.Plan{Clients: n}, Trial: s.try,
			Storm: true, TLS: true, RSA: rsa, Users: 1, Rules: true, Init: true,
			Figures: []Figure{
				{"seconds", fmt.Sprintf("until all are connected or %.0f s have passed, s", s.limit.Seconds())},
				{"share", "connected by then, %"},
			},
		}
	}
	return []Load{one("storm-rsa", "RSA-2048", true), one("storm-ecdsa", "ECDSA P-256", false)}
}

// try connects the devices, which stay until the end of the run.
func (s storm) try(x *trial) error {
	if err := x.storeRole(); err != nil {
		return err
	}
	o := x.p.options(x.load.Version)
	o.TLS.CurvePreferences = []tls.CurveID{tls.X25519} // small devices have no post-quantum key exchange
	o.CleanStart = true
	o.RetryConnect = true
	o.ConnectTimeout = 10 * time.Second
	o.MinBackoff = time.Second
	o.MaxBackoff = 30 * time.Second
	o.Inline = true
	o.Log = slog.New(slog.DiscardHandler)
	all := make([]*client.Client, x.load.Plan.Clients)
	for i := range all {
		o.ClientID = user(i)
		o.Dial = s.dialer(i)
		c, err := client.New(o)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		all[i] = c
	}
	from := time.Now()
	connected, err := s.connect(x.ctx, all)
	x.got["seconds"] = min(time.Since(from), s.limit).Seconds()
	x.got["share"] = math.Floor(1000*float64(connected)/float64(len(all))) / 10 // 100 only if none is missing
	return err
}

// connect returns how many devices have connected within the limit. It fails if one of them stops retrying.
func (s storm) connect(ctx context.Context, all []*client.Client) (int64, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	limited, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	var connected atomic.Int64
	var wg sync.WaitGroup
	for i, c := range all {
		wg.Go(func() {
			if clock.Sleep(limited, s.spread/time.Duration(len(all))*time.Duration(i)) != nil {
				return
			}
			if err := c.Connect(limited); err == nil {
				connected.Add(1)
			} else if limited.Err() == nil {
				fail(fmt.Errorf("connect %s: %w", user(i), err))
			}
		})
	}
	wg.Wait()
	return connected.Load(), context.Cause(ctx)
}

// dialer returns the function that opens the connections of device i.
func (s storm) dialer(i int) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := deviceDialer(i).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		open, abort := context.WithCancel(context.WithoutCancel(ctx)) // ctx ends with the dial
		compute := sync.OnceValue(func() error { return clock.Sleep(open, s.delay) })
		return deviceConn{Conn: c, compute: compute, abort: abort}, nil
	}
}

// deviceConn is the connection of a device with a slow processor.
type deviceConn struct {
	net.Conn
	compute func() error // takes time in its first call
	abort   func()       // makes compute fail at once
}

func (c deviceConn) Close() error {
	c.abort()
	return c.Conn.Close()
}

func (c deviceConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		return n, err
	}
	if err := c.compute(); err != nil {
		return 0, err
	}
	return n, nil
}
