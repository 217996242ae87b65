package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	stallEvery     = time.Second / 200
	stallAddresses = 250
	newcomerEvery  = time.Second / 5
	connectTimeout = 10 * time.Second               // the default of the broker, and of its clients
	stallAtLeast   = connectTimeout + 3*time.Second // so that the broker holds as many handshakes as it ever will
)

// stalledAttacks returns the stalled handshakes for a broker without limits, and for two small ones.
func stalledAttacks() []attack {
	return []attack{
		{name: "stalled TLS handshakes", run: stall, stalls: true},
		{name: "stalled TLS, 64 MiB", run: stall, stalls: true, limits: limits{memory: 64}},
		{name: "stalled TLS, 1,024 files", run: stall, stalls: true, limits: limits{files: 1024}},
	}
}

// stall begins TLS handshakes at a steady rate from many addresses. Each is silent after the broker's answer.
func stall(ctx context.Context, a *attacker) error {
	hello, err := clientHello()
	if err != nil {
		return err
	}
	var answered atomic.Bool
	var wg sync.WaitGroup
	due := time.Now()
	for i := 0; sleep(ctx, time.Until(due)) == nil; i++ {
		due = due.Add(stallEvery)
		wg.Go(func() {
			c, err := a.openFrom(ctx, fromMany(i%stallAddresses), a.tls)
			if err != nil {
				return
			}
			defer c.Close()
			if greet(c, hello) {
				answered.Store(true)
			}
			_, _ = io.Copy(io.Discard, c)
		})
	}
	wg.Wait()
	if !answered.Load() {
		return errors.New("the broker has answered no handshake")
	}
	return nil
}

// greet sends a ClientHello, and reports whether the broker goes on with the handshake.
func greet(c net.Conn, hello []byte) bool {
	const handshakeRecord = 22
	if _, err := c.Write(hello); err != nil {
		return false
	}
	var kind [1]byte
	_, err := io.ReadFull(c, kind[:])
	return err == nil && kind[0] == handshakeRecord
}

// launchStalls runs an attack for longer than the connect timeout, while new clients connect over TLS.
func (s *siege) launchStalls(ctx context.Context, crowd *crowd, name string) error {
	o := s.o
	o.attack = max(o.attack, stallAtLeast)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { crowd.connectOverTLS(ctx, o.attack) })
	return launch(ctx, o, s.p, name)
}

// connectOverTLS starts new clients for a period, and waits for them. A slow one does not delay the next.
func (w *crowd) connectOverTLS(ctx context.Context, period time.Duration) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for range period / newcomerEvery {
		if sleep(ctx, newcomerEvery) != nil {
			return
		}
		wg.Go(func() { w.visit(ctx, "tls://"+w.p.tls, connectTimeout) })
	}
}

// limits are what a small broker has. 0 means that the siege sets no limit.
type limits struct {
	memory int // MiB
	files  int
}

// small reports whether there is a limit. New clients may then need several attempts.
func (l limits) small() bool { return l != limits{} }

// apply returns a command that runs the broker within the limits.
func (l limits) apply(argv []string) []string {
	if l.memory > 0 {
		argv = append(argv, "--limits-memory", fmt.Sprintf("%dMiB", l.memory))
	}
	if l.files > 0 {
		argv = append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, l.files), "sh"}, argv...)
	}
	return argv
}
