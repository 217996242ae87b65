package interop

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/neighbours"
)

// TestPostgresAsEachNeighbour is the row of PostgreSQL in the table of package neighbours.
func TestPostgresAsEachNeighbour(t *testing.T) {
	t.Parallel()
	var cells sync.WaitGroup // they mostly wait, so all run at once
	defer cells.Wait()
	for _, n := range neighbours.All() {
		cells.Go(func() { t.Run(n.Name, func(t *testing.T) { writeToNeighbour(t, n) }) })
	}
}

func writeToNeighbour(t *testing.T, n neighbours.Neighbour) {
	db := startPostgres(t)
	n.Delay /= 4 // a connection and its first write need twenty answers
	front := &neighbours.Front{Neighbour: n, Marker: "COMMIT", Server: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", db.tcp)
	}}
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	succeed(t, err)
	defer proxy.Close()
	go func() {
		for near, err := proxy.Accept(); err == nil; near, err = proxy.Accept() {
			_ = front.Relay(t.Context(), near) // it closes a connection that it refuses
		}
	}()
	b := newSinkBroker(t, noWeb+"sinks:\n"+strings.ReplaceAll(db.readings(), db.tcp, proxy.Addr().String()))
	b.start()
	m := connectMeter(t, b)
	for range 2 {
		time.Sleep(n.Idle * 5 / 4)
		front.Disturb()
		m.count(8)
		b.awaitEmpty(0)
	}
	db.expectOnce(m)
	if got := front.Refused(); got > 150 {
		t.Errorf("%d attempts were refused, want at most 150", got)
	}
}
