package mesh

import (
	"net"
	"strconv"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestAllIPv4AddressesExcludeIPv6 checks that nodes on 0.0.0.0 form a cluster, also after a restart, and that no other
// machine could reach them over IPv6.
func TestAllIPv4AddressesExcludeIPv6(t *testing.T) {
	need.Long(t)
	t.Parallel()
	if !hasIPv6() {
		t.Skip("the machine has no IPv6")
	}
	c := newCluster(t, 3)
	c.useTLS()
	for i := range c.options {
		_, port := splitAddress(c.options[i].Listen)
		c.options[i].Listen = net.JoinHostPort("0.0.0.0", strconv.Itoa(port))
	}
	c.start(0, 1, 2)
	c.close(0)
	c.start(0)
	for _, m := range c.nodes {
		if got := m.server.ClusterAddr(); !got.IP.IsLoopback() {
			t.Errorf("%s: got a socket of NATS on %v, want it on loopback", m.Name(), got)
		}
	}
}
