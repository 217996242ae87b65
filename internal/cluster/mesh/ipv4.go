package mesh

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// On 0.0.0.0, NATS would also accept IPv6 connections, which a firewall for IPv4 does not cover. So the node accepts
// the connections there itself. NATS announces the port that it listens on, and therefore gets that port on ::1.

// acceptPause follows a failed accept, as when the process has no free descriptor.
const acceptPause = 100 * time.Millisecond

// listenOnIPv4 opens the cluster port if Options.Listen has the host 0.0.0.0. On a machine without IPv6, it leaves the
// port to NATS.
func (m *Mesh) listenOnIPv4() error {
	if host, _ := splitAddress(m.options.Listen); host != "0.0.0.0" || !hasIPv6() {
		return nil
	}
	ln, err := net.Listen("tcp4", m.options.Listen)
	if err != nil {
		return fmt.Errorf("start the cluster node: %w", err)
	}
	m.ipv4 = ln
	return nil
}

func hasIPv6() bool {
	ln, err := net.Listen("tcp6", "[::1]:0")
	return err == nil && ln.Close() == nil
}

// acceptRoutes passes the connections of m.ipv4 to the current server, until the node stops.
func (m *Mesh) acceptRoutes() {
	for m.ctx.Err() == nil {
		conn, err := m.ipv4.Accept()
		if err != nil {
			_ = clock.Sleep(m.ctx, acceptPause) // the loop checks the context
			continue
		}
		m.workers.Go(func() {
			keep := context.AfterFunc(m.ctx, func() { _ = conn.Close() }) // ends the handshake
			defer keep()
			createRoute(m.local.Load(), conn, nil, server.Implicit, 0, "")
		})
	}
}
