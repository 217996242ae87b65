// Package faulty is an MQTT server that misbehaves, for tests. It is a proxy in front of a broker, in which a Fault
// changes, drops, repeats, delays or invents control packets. Package fault does the same to bytes.
//
// Start with Server; faults.go has the usual faults.
package faulty

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Wire is one connection, as its Fault sees it. Calls come one at a time.
type Wire struct {
	Version packet.Version // of the CONNECT
	// A fault can set Delay to delay the bytes that it returns, and Cut to close the connection after them.
	Delay time.Duration
	Cut   bool
	// Count, Held and Back are state for the Fault's own use.
	Count int
	Held  []byte
	Back  bool

	mu sync.Mutex
}

// A Fault gets a whole packet, including its fixed header, and returns the bytes to send instead.
type Fault func(w *Wire, fromServer bool, b []byte) [][]byte

// Server is a server that misbehaves: a broker with a fault in front of it.
func Server(t testing.TB, address string, f Fault) string {
	t.Helper()
	return Proxy(t, address, func(client, server net.Conn) {
		w := new(Wire)
		var both sync.WaitGroup
		both.Go(func() { w.pass(client, server, false, f) })
		both.Go(func() { w.pass(server, client, true, f) })
		both.Wait()
	})
}

// Proxy calls pass to connect each client with the broker.
func Proxy(t testing.TB, address string, pass func(client, server net.Conn)) string {
	t.Helper()
	_, place, _ := strings.Cut(address, "://")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = ln.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer client.Close()
				server, err := net.Dial("tcp", place)
				if err != nil {
					return
				}
				defer server.Close()
				pass(client, server)
			})
		}
	})
	return "tcp://" + ln.Addr().String()
}

// pass copies packets in one direction until the connection ends. Other data is copied unchanged.
func (w *Wire) pass(from, to net.Conn, fromServer bool, f Fault) {
	defer from.Close()
	defer to.Close()
	var buf []byte
	in := make([]byte, 32<<10)
	for {
		n, err := from.Read(in)
		buf = append(buf, in[:n]...)
		for {
			n, hdr, bad := packet.Frame(buf, 0)
			if bad != nil {
				n = len(buf)
			}
			if n == 0 {
				break
			}
			b := bytes.Clone(buf[:n])
			buf = buf[n:]
			w.mu.Lock()
			if packet.FrameType(b) == packet.CONNECT && bad == nil {
				var k packet.Connect
				_ = k.Parse(b, hdr, 0)
				w.Version = k.Version
			}
			out := [][]byte{b}
			if bad == nil {
				out = f(w, fromServer, b)
			}
			delay := w.Delay
			cut := w.Cut
			w.Delay = 0
			w.mu.Unlock()
			if delay > 0 {
				<-time.After(delay)
			}
			if _, err := to.Write(slices.Concat(out...)); err != nil || cut {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
