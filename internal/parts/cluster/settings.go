package cluster

import (
	"cmp"
	"crypto/tls"
	_ "embed"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/resolve"
	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/cluster/mesh"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

//go:embed documentation.txt
var documentation string

// Settings make the broker a node of a cluster.
type Settings struct {
	// Address to listen on for other nodes, such as `:7883`; see docs/tasks/cluster.md. `secret_file` or certificates
	// are required, except on loopback if there are no logins and no ACL. Empty: the broker runs standalone.
	Listen string `key:"listen" check:"address"`
	// Comma-separated cluster addresses of the nodes, as `host:port`. May include this node.
	Join []string `key:"join" name:"join" check:"addresses"`
	// Name of this node. Must be unique in the cluster and must not change. Empty: the host name.
	Name string `key:"name"`
	// Address at which the other nodes reach this one, if it differs from `listen`, as in a container.
	Advertise string `key:"advertise" check:"address"`
	// Address at which clients reach this node, such as `mqtt1.example.org:8883`. A node that is being drained sends
	// this address to its MQTT 5 clients.
	PublicAddress string `key:"public_address"`
	// File created by `myelin cluster secret`, identical on all nodes. Nodes derive their TLS certificates from it.
	SecretFile string `key:"secret_file,file"`
	// PEM file with this node's cluster certificate, as an alternative to `secret_file`. Changes to this file, `key`
	// and `ca` are picked up according to `tls.reload`.
	Cert string `key:"cert,file"`
	// PEM file with the private key for `cert`.
	Key string `key:"key,file"`
	// PEM file with the CA that signs the nodes' certificates. Any certificate issued by this CA can join the cluster,
	// so do not use it for clients.
	CA string `key:"ca,file"`
}

// Addresses returns the addresses in Join.
func (c Settings) Addresses() []string { return config.SplitAddresses(c.Join...) }

func checkAddress(v string) (what, hint string) {
	_, port, err := net.SplitHostPort(v)
	if n, bad := strconv.ParseUint(port, 10, 16); v != "" && (err != nil || bad != nil || n == 0) {
		return "expected host:port, got " + fault.Quote(v), "write an address such as node1.example.org:7883"
	}
	return "", ""
}

func checkAddresses(v string) (what, hint string) {
	for _, a := range config.SplitAddresses(v) {
		if what, hint = checkAddress(a); what != "" {
			break
		}
	}
	return what, hint
}

// finish sets the name of the node, and reports settings that conflict.
func finish(cfg *config.Config, places map[string]fault.Fault) (all fault.Faults) {
	c := config.Of[Settings](*cfg)
	if c.Listen == "" {
		return nil
	}
	add := func(key, what, hint string) { all = append(all, places[key].With(what, hint)) }
	machine, err := os.Hostname()
	if c.Name == "" && err != nil {
		add("cluster.listen", err.Error(), "set the node name with --cluster-name")
	}
	cfg.Node = cmp.Or(c.Name, machine)
	if cfg.Durability != "fsync" {
		add("durability", "durability: a cluster always writes to disk before it acknowledges", "remove the setting")
	}
	host, _, _ := net.SplitHostPort(c.Listen)
	switch certificates := c.Cert+c.Key+c.CA != ""; {
	case certificates && c.SecretFile != "":
		add("cluster.secret_file", "the cluster has both a secret and certificates", "remove one of them")
	case certificates && (c.Cert == "" || c.Key == "" || c.CA == ""):
		add("cluster.listen", "cluster.cert, cluster.key and cluster.ca must be set together", "set all three")
	case !certificates && c.SecretFile == "" && !resolve.IsLoopback(host):
		add("cluster.listen", "cluster.listen: a non-loopback address requires a secret or certificates",
			"run `myelin cluster secret FILE`, copy the file to all nodes, and pass it with --cluster-secret-file")
	}
	return all
}

// check returns an error if a node could not start with the configuration c.
func check(c config.Config, _ []string, log *slog.Logger) error {
	own := config.Of[Settings](c)
	listens := own.Listen != ""
	joins := len(own.Addresses()) > 0
	switch {
	case !listens && !joins:
		return nil
	case strconv.IntSize == 32: // NATS panics at an unaligned atomic operation
		return fault.New("a 32-bit build cannot be a cluster node", "use a 64-bit system, or make this broker a leaf")
	case !listens:
		return fault.New("cluster.join needs cluster.listen", "add --cluster-listen :7883")
	case !joins:
		return fault.New("cluster.listen needs cluster.join", "list the nodes with --join host:port,host:port")
	}
	files, err := openCertificates(c, log)
	if err == nil {
		_, err = meshOptions(c, files)
	}
	if own.SecretFile == "" && own.Cert == "" && restrictsClients(c) {
		err = errors.Join(err, fault.New("the cluster needs a secret, or any local user could join it and bypass logins and the ACL",
			"run `myelin cluster secret FILE`, stop all nodes, and start each with --cluster-secret-file FILE"))
	}
	if slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return strings.HasSuffix(l.URL, "://"+own.Listen) }) {
		err = errors.Join(err, fault.New("cluster.listen conflicts with a listener", "give the cluster its own port, such as 7883"))
	}
	if c.Broker.MaxPacketSize > cluster.MaxPacket {
		tooLarge := fmt.Errorf("limits.max_packet_size: a cluster supports packets of up to %d MiB", cluster.MaxPacket>>20)
		err = errors.Join(err, fault.WithHint(tooLarge, "lower the setting"))
	}
	return err
}

// restrictsClients reports whether any client has to log in, or is subject to an ACL.
func restrictsClients(c config.Config) bool {
	logins := slices.DeleteFunc(auth.Names(), func(method string) bool { return method == auth.Anonymous })
	checksCertificates := func(l config.Listener) bool {
		return l.NamesUsers() || (l.TLS != nil && l.TLS.ClientCerts == "required")
	}
	return c.StoredUsers || c.UsesMethod(logins...) || slices.ContainsFunc(c.Listeners, checksCertificates) || c.Authorization.Policy != ""
}

// openCertificates loads the node's certificate files. It returns nil if none are configured.
func openCertificates(c config.Config, log *slog.Logger) (*certs.Set, error) {
	own := config.Of[Settings](c)
	if own.Cert == "" {
		return nil, nil
	}
	return certs.Open(certs.Options{
		Certificates: []certs.Pair{{Cert: own.Cert, Key: own.Key}}, ClientCA: own.CA, Clients: certs.Required, Peers: true,
		Interval: c.TLS.Reload, Logger: log, Name: partName,
	})
}

// clusterTLS returns the TLS configuration for connections between nodes, or nil if they do not use TLS.
func clusterTLS(c Settings, files *certs.Set) (t *tls.Config, err error) {
	switch {
	case files != nil:
		return mesh.TLSFromFiles(files), nil
	case c.SecretFile == "":
		return nil, nil
	}
	secret, err := readable.File(c.SecretFile, readable.MaxSmall)
	if err == nil {
		t, err = mesh.TLSFromSecret(secret)
	}
	if err != nil {
		return nil, fault.WithHint(fmt.Errorf("read the cluster's secret in %s: %w", c.SecretFile, readable.Cause(err)),
			"copy the file from another node, or create one for a new cluster with `myelin cluster secret`")
	}
	return t, nil
}

func meshOptions(c config.Config, files *certs.Set) (o mesh.Options, err error) {
	own := config.Of[Settings](c)
	o = mesh.Options{Name: c.Node, Listen: own.Listen, Advertise: own.Advertise, Join: own.Addresses()}
	if o.TLS, err = clusterTLS(own, files); err != nil {
		return o, err
	}
	return o, o.Check()
}
