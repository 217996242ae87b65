package inprocess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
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
	o.Listeners = []broker.Listener{{URL: "tcp://127.0.0.1:0"}}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	var opening sync.WaitGroup // a node that starts alone waits for the others
	failures := make([]error, len(nodes))
	for i := range nodes {
		opening.Go(func() { failures[i] = nodes[i].open(t, o) })
	}
	opening.Wait()
	if err := errors.Join(failures...); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// open starts the broker of a node, and waits until it is ready.
func (n *Node) open(t testing.TB, o broker.Options) (err error) {
	n.Broker, err = broker.NewNode(o, func(self store.Node) (store.Cluster, error) {
		return replicated.Open(t.Context(), n.Network, replicated.Options{Node: self, Dir: "data", FS: vfs.NewMem(), Logger: o.Logger})
	})
	if err != nil {
		return err
	}
	t.Cleanup(background.Start(context.Background(), func(ctx context.Context) { _ = n.Serve(ctx) }))
	for n.Ready() != nil {
		time.Sleep(time.Millisecond)
	}
	n.URL = n.Listeners()[0].URL
	return nil
}
