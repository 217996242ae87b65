package compare

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// farewell connects a link to a server that sends three bytes and closes when the device has closed.
func farewell(t *testing.T) (*link, *linkConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		if c, err := ln.Accept(); err == nil {
			_, _ = io.Copy(io.Discard, c)
			_, _ = io.WriteString(c, "bye")
			c.Close()
		}
	}()
	l := newLink(nil, rest)
	c, err := l.dial(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return l, c.(*linkConn)
}

// TestCountsToTheClose: what follows the device's last write counts too, whatever its program does meanwhile.
func TestCountsToTheClose(t *testing.T) {
	for name, program := range map[string]func(net.Conn){
		"nothing":  func(net.Conn) {},
		"read":     func(c net.Conn) { go io.Copy(io.Discard, c) },
		"deadline": func(c net.Conn) { _ = c.SetDeadline(time.Unix(1, 0)) },
	} {
		l, c := farewell(t)
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Fatal(err)
		}
		program(c)
		c.Close()
		got, _, _ := l.finish()
		// Three segments open, two have data, two have FIN, and the last is an ACK. Other ACKs depend on timing.
		if got.Sent != 5 || got.Received != 3 || got.Packets < 8 || got.Total != 8+52*got.Packets+16 || got.RoundTrips != 1 {
			t.Errorf("%s: got %+v, want 5 bytes sent, 3 received, 8 packets or more with their headers, and 1 round trip", name, got)
		}
	}
}

// TestWithoutCounters: where the system does not count segments, the result is an estimate and says so.
func TestWithoutCounters(t *testing.T) {
	l, c := farewell(t)
	c.Conn = struct{ *net.TCPConn }{c.Conn.(*net.TCPConn)} // segments does not know this type
	if _, err := io.WriteString(c, "hello"); err != nil {
		t.Fatal(err)
	}
	c.Close()
	if got, _, _ := l.finish(); !got.Estimated || got.Packets != 9 || got.Received != 3 {
		t.Errorf("got %+v, want an estimate of 9 packets, and 3 bytes received", got)
	}
}

func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(nil, 2*time.Minute)
		start := time.Now()
		l.pause(t.Context(), time.Minute)
		l.pause(t.Context(), time.Hour)
		if _, counted, _ := l.finish(); time.Since(start) != 3*time.Minute || counted != 61*time.Minute {
			t.Errorf("%s passed and %s counted, want 3m and 1h1m", time.Since(start), counted)
		}
	})
}
