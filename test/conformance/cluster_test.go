//go:build conformance

package conformance

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
)

// runInCluster runs the tests against a cluster. Cases that need other settings still start a single broker.
func runInCluster(m *testing.M, dir string) (code int, err error) {
	join := make([]string, *nodeCount)
	for i := range join {
		if join[i], err = port.Free(); err != nil {
			return 1, err
		}
	}
	nodes := make([]*process, len(join))
	errs := make([]error, len(join))
	each := func(f func(i int) error) error {
		var all sync.WaitGroup
		for i := range nodes {
			all.Go(func() { errs[i] = f(i) })
		}
		all.Wait()
		return errors.Join(errs...)
	}
	err = each(func(i int) error {
		own, err := os.MkdirTemp(dir, "node")
		if err == nil {
			nodes[i], err = start(own, "--cluster-name", fmt.Sprint("n", i), "--cluster-listen", join[i], "--join", strings.Join(join, ","))
		}
		return err
	})
	if err != nil {
		return 1, err
	}
	target.nodes = nodes
	target.ws = nodes[0].ws
	code = m.Run()
	return code, each(func(i int) error { return nodes[i].stop() })
}

// nextAddress returns the address for a new connection.
func nextAddress() string {
	if target.nodes == nil {
		return target.tcp
	}
	return target.nodes[int(target.turn.Add(1))%len(target.nodes)].tcp
}

// awaitLog waits until a cluster has the changes that the client's node has made so far. A node closes a broken
// connection before the others know that, but it answers a later CONNECT only afterwards.
func (c *client) awaitLog() {
	c.e.Helper()
	address := c.nc.RemoteAddr().String()
	if i := slices.IndexFunc(target.nodes, func(p *process) bool { return p.tcp == address }); i >= 0 {
		target.nodes[i].in(c.e, connect{}).nc.Close()
	}
}

// receiveMixed expects messages whose QoS alternates. A single broker keeps them all in order. A cluster keeps those
// with the same QoS in order, which is what [MQTT-4.6.0-5] demands.
func (c *client) receiveMixed(payloads ...string) {
	c.e.Helper()
	next := [2]int{0, 1}
	for want := range payloads {
		p := c.message()
		c.finish(p)
		i := slices.Index(payloads, p.payload)
		if i < 0 || i != next[i%2] || (target.nodes == nil && i != want) {
			c.e.Fatalf("%s: got %s as number %d of %q", c.id, p, want+1, payloads)
		}
		next[i%2] += 2
	}
}
