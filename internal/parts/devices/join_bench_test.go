package devices

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// BenchmarkJoin builds the list of 100,000 stored users: a tenth is connected, a tenth has never connected, and the
// others have left.
func BenchmarkJoin(b *testing.B) {
	const devices = 100_000
	names := make([]string, devices)
	for i := range names {
		names[i] = fmt.Sprintf("meter-%06d", i)
	}
	a := &API{table: tableOf(b, names...), started: time.Now()}
	a.visits = visits.NewTable(a.table, devices)
	listener := simulated.Listen()
	quiet := slog.New(slog.DiscardHandler)
	running, err := broker.New(broker.Options{
		IO: "goroutine", Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0", Open: listener}}, SysInterval: -1, Logger: quiet,
	})
	if err != nil {
		b.Fatal(err)
	}
	defer background.Start(b.Context(), func(ctx context.Context) { _ = running.Serve(ctx) })()
	server := api.New(api.Options{Broker: running, Logger: quiet}, a.Extend)
	defer server.Close()
	for _, name := range names[:devices/10] {
		c, err := listener.Dial(b.Context(), "", "")
		if err != nil {
			b.Fatal(err)
		}
		hello := &packet.Connect{Version: packet.V311, ClientID: name, CleanStart: true, Username: name, HasUsername: true}
		_, _ = c.Write(hello.Append(nil, packet.V311)) // the read fails too
		if _, err := c.Read(make([]byte, 4)); err != nil {
			b.Fatal(err)
		}
	}
	for _, name := range names[devices/5:] {
		a.visits.Note(snapshot.Visit{ClientID: name, User: name, Began: time.Now().Add(-time.Hour), Ended: time.Now()})
	}
	b.ReportAllocs()
	for b.Loop() {
		if r, _ := a.build(b.Context(), server, api.TroublePeriod); len(r.all) < devices {
			b.Fatalf("got %d devices, want %d", len(r.all), devices)
		}
	}
}
