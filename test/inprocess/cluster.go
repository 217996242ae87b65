package inprocess

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/replicated"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// Node is a node of a cluster whose log and files are in memory.
type Node struct {
	*broker.Broker
	Network *simulated.Node
	URL     string
}

// Cluster starts three nodes, node1 to node3, that serve until the test ends.
func Cluster(t testing.TB, o broker.Options) (nodes []Node) {
	t.Helper()
	log := simulated.New("test")
	for i := range 3 {
		nodes = append(nodes, Node{Network: log.Join(fmt.Sprint("node", i+1))})
	}
	if o.Listeners = []broker.Listener{{URL: "tcp://127.0.0.1:0"}}; o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	for i := range nodes {
		b, err := broker.NewNode(o, func(n store.Node) (store.Cluster, error) {
			state := replicated.Options{Node: n, Dir: "data", FS: vfs.NewMem(), Logger: o.Logger}
			return replicated.Open(t.Context(), nodes[i].Network, state)
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(background.Start(context.Background(), func(ctx context.Context) { _ = b.Serve(ctx) }))
		for b.Ready() != nil {
			time.Sleep(time.Millisecond)
		}
		nodes[i].Broker, nodes[i].URL = b, b.Listeners()[0].URL
	}
	return nodes
}
