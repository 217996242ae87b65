package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// attacker is what all attacks have in common: a user, mallory, whose password the broker knows, and an address.
type attacker struct {
	tcp, tls, ws string        // where the broker listens
	ramp         time.Duration // time over which lasting connections are opened
}

// open connects, and closes the connection when ctx ends.
func (a *attacker) open(ctx context.Context, addr string) (net.Conn, error) {
	return a.openFrom(ctx, from(), addr)
}

// openFrom is open with another local address.
func (a *attacker) openFrom(ctx context.Context, local net.Addr, addr string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: local}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	_ = c.(*net.TCPConn).SetLinger(0) // a port that is used again at once
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return c, nil
}

// repeat runs n attackers that connect, send and disconnect in a loop.
func (a *attacker) repeat(ctx context.Context, addr string, n int, say func(context.Context, net.Conn)) error {
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			for ctx.Err() == nil {
				one, end := context.WithCancel(ctx)
				if c, err := a.open(one, addr); err == nil {
					say(one, c)
					_ = c.Close()
				} else {
					_ = sleep(ctx, 10*time.Millisecond)
				}
				end()
			}
		})
	}
	wg.Wait()
	return nil
}

// hold is repeat for attackers that stay until the broker ends their connection, and then come again.
func (a *attacker) hold(ctx context.Context, addr string, n int, say func(context.Context, net.Conn)) error {
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			if sleep(ctx, rand.N(a.ramp)) != nil {
				return
			}
			_ = a.repeat(ctx, addr, 1, func(ctx context.Context, c net.Conn) {
				say(ctx, c)
				_, _ = io.Copy(io.Discard, c)
			})
		})
	}
	wg.Wait()
	return nil
}

// connect returns a CONNECT.
func (a *attacker) connect(id, password string, keepAlive uint16) []byte {
	p := packet.Connect{
		ClientID:           id,
		CleanStart:         true,
		KeepAlive:          keepAlive,
		Username:           "mallory",
		HasUsername:        true,
		Password:           []byte(password),
		HasPassword:        true,
		RequestProblemInfo: true,
	}
	return p.Append(nil, packet.V5)
}

// enter authenticates a connection.
func (a *attacker) enter(c net.Conn, id string, keepAlive uint16) error {
	if _, err := c.Write(a.connect(id, password, keepAlive)); err != nil {
		return err
	}
	b := make([]byte, 4)
	if _, err := io.ReadFull(c, b); err != nil {
		return err
	}
	if b[3] != 0 {
		return errors.New("refused")
	}
	return nil
}

// drip sends byte by byte.
func drip(ctx context.Context, c net.Conn, b []byte) {
	for i := range b {
		if _, err := c.Write(b[i : i+1]); err != nil || sleep(ctx, 200*time.Millisecond) != nil {
			return
		}
	}
}

// drain reads until the end, or for a while.
func drain(c net.Conn, most time.Duration) {
	_ = c.SetReadDeadline(time.Now().Add(most))
	_, _ = io.Copy(io.Discard, c)
}

// clientHello is the first message of a TLS client.
func clientHello() ([]byte, error) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		_ = tls.Client(theirs, &tls.Config{ServerName: "localhost"}).Handshake()
		theirs.Close()
	}()
	b := make([]byte, 16<<10)
	n, err := ours.Read(b)
	return b[:n], err
}
