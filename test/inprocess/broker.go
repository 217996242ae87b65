// Package inprocess runs the broker in the process of a test.
package inprocess

import (
	"context"
	"log/slog"
	"net/url"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
)

// Serve starts the broker with a listener, until the test ends. It returns the host and port.
func Serve(t testing.TB, l broker.Listener) string {
	t.Helper()
	_, address := Start(t, broker.Options{}, l)
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}

// Start is like Serve, with options. It returns the broker and the listener's URL. The broker has no log and no $SYS
// topics.
func Start(t testing.TB, o broker.Options, l broker.Listener) (*broker.Broker, string) {
	t.Helper()
	o.NoListeners, o.Logger, o.SysInterval = true, slog.New(slog.DiscardHandler), -1
	b, err := broker.New(o)
	if err != nil {
		t.Fatal(err)
	}
	address, err := b.Listen(l)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = b.Serve(ctx) })
	t.Cleanup(func() {
		cancel()
		b.Close()
		wg.Wait()
	})
	return b, address
}
