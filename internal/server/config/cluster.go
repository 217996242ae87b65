package config

import (
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Cluster makes the broker a node of a cluster.
type Cluster struct {
	// Address at which this node listens for the other nodes, such as `:7883`, see docs/cluster.md. Beyond loopback it
	// needs `secret_file` or certificates. Empty: the broker runs alone.
	Listen string `key:"listen" check:"address"`
	// Cluster addresses of the nodes, as `host:port`, with or without this one. Commas separate them.
	Join []string `key:"join" name:"join" check:"addresses"`
	// Name of this node. It must be unique in the cluster, and must not change. Empty: the name of the machine.
	Name string `key:"name"`
	// Address at which the other nodes reach this one, if it differs from `listen`, as in a container.
	Advertise string `key:"advertise" check:"address"`
	// Address at which clients reach this node, such as `mqtt1.example.org:8883`. A node that is drained gives it to
	// its MQTT 5 clients.
	PublicAddress string `key:"public_address"`
	// File from `myelin cluster secret`, the same on all nodes. They derive their TLS certificates from it.
	SecretFile string `key:"secret_file,file"`
	// PEM file with this node's certificate for the other nodes, instead of `secret_file`.
	Cert string `key:"cert,file"`
	// PEM file with the key of that certificate.
	Key string `key:"key,file"`
	// PEM file with the authority of the nodes' certificates. Every certificate that it has issued can join the
	// cluster, so do not use it for clients.
	CA string `key:"ca,file"`
}

// Addresses returns the addresses in Join.
func (c Cluster) Addresses() []string { return splitAddresses(strings.Join(c.Join, ",")) }

func splitAddresses(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

func checkAddress(v string) (what, hint string) {
	_, port, err := net.SplitHostPort(v)
	if n, bad := strconv.ParseUint(port, 10, 16); v != "" && (err != nil || bad != nil || n == 0) {
		return "expected host:port, got " + fault.Quote(v), "write an address such as node1.example.org:7883"
	}
	return "", ""
}

func checkAddresses(v string) (what, hint string) {
	for _, a := range splitAddresses(v) {
		if what, hint = checkAddress(a); what != "" {
			break
		}
	}
	return what, hint
}

func isLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// checkCluster finds settings that do not go together.
func (l *loader) checkCluster() {
	c, at := l.cfg.Cluster, l.places["cluster.listen"]
	if c.Listen == "" {
		return
	}
	if l.cfg.Durability != "fsync" {
		l.fault(l.places["durability"], "durability: a cluster always writes to disk before it acknowledges", "remove the setting")
	}
	host, _, _ := net.SplitHostPort(c.Listen)
	switch certificates := c.Cert+c.Key+c.CA != ""; {
	case certificates && c.SecretFile != "":
		l.fault(l.places["cluster.secret_file"], "the cluster has both a secret and certificates", "remove one of them")
	case certificates && (c.Cert == "" || c.Key == "" || c.CA == ""):
		l.fault(at, "cluster.cert, cluster.key and cluster.ca belong together", "set all three")
	case !certificates && c.SecretFile == "" && !isLoopback(host):
		l.fault(at, "cluster.listen: beyond loopback the nodes need a secret or certificates",
			"run `myelin cluster secret FILE`, copy the file to all nodes, and name it with --cluster-secret-file")
	}
}
