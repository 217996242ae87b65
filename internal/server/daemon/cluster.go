package daemon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/store/replicated"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/cluster"
	"github.com/myelin-mqtt/myelin/internal/server/cluster/mesh"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// checkCluster finds what a node would refuse.
func checkCluster(c config.Config) error {
	switch listens, joins := c.Cluster.Listen != "", len(c.Cluster.Addresses()) > 0; {
	case !listens && !joins:
		return nil
	case strconv.IntSize == 32: // NATS panics at an unaligned atomic operation
		return fault.New("a 32-bit program cannot be a node of a cluster", "use a 64-bit system, or make this broker a leaf")
	case !listens:
		return fault.New("cluster.join needs cluster.listen", "add --cluster-listen :7883")
	case !joins:
		return fault.New("cluster.listen needs cluster.join", "name the nodes with --join host:port,host:port")
	}
	_, err := meshOptions(c.Cluster)
	if slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return strings.HasSuffix(l.URL, "://"+c.Cluster.Listen) }) {
		err = errors.Join(err, fault.New("cluster.listen has the address of a listener", "give the cluster its own port, such as 7883"))
	}
	if c.Broker.MaxPacketSize > cluster.MaxPacket {
		tooLarge := fmt.Errorf("limits.max_packet_size: a cluster takes packets of up to %d MiB", cluster.MaxPacket>>20)
		err = errors.Join(err, fault.WithHint(tooLarge, "lower the setting"))
	}
	return err
}

// clusterTLS returns nil if the nodes talk without TLS.
func clusterTLS(c config.Cluster) (t *tls.Config, err error) {
	switch {
	case c.Cert != "":
		return mesh.TLSFromFiles(c.Cert, c.Key, c.CA)
	case c.SecretFile == "":
		return nil, nil
	}
	secret, err := readable.File(c.SecretFile, readable.MaxSmall)
	if err == nil {
		t, err = mesh.TLSFromSecret(secret)
	}
	if err != nil {
		return nil, fault.WithHint(fmt.Errorf("read the cluster's secret in %s: %w", c.SecretFile, readable.Cause(err)),
			"copy the file from another node, or make one for a new cluster with `myelin cluster secret`")
	}
	return t, nil
}

// openNode opens the broker as a node of a cluster. It waits for a majority. Call leave after the broker has ended.
func (d *daemon) openNode(ctx context.Context, o broker.Options) (leave func(), err error) {
	c := d.started
	data, err := cluster.OpenData(ctx, c.Data, c.Broker.MinFreeDisk)
	if err != nil {
		return nil, err
	}
	m, err := d.newMesh(data)
	if err != nil {
		return nil, errors.Join(err, data.Close())
	}
	waiting := &cluster.Waiting{Net: network{m}, Version: d.version, Obstacle: m.Obstacle}
	waiting.Damage = func() error { return cmp.Or(m.Damage(), data.Damage()) }
	if err := waiting.Serve(); err != nil {
		return nil, errors.Join(err, data.Close())
	}
	if err := d.openWaitingWeb(ctx, waiting); err != nil { // after OpenData, whose lock protects the control socket
		return nil, errors.Join(err, data.Close())
	}
	defer d.notifyWaiting(ctx, waiting)()
	if err := m.Join(ctx); err != nil {
		d.waitingWeb.Close()
		return nil, errors.Join(ListenHint(err, "--cluster-listen"), data.Close())
	}
	stopWatching := background.Start(context.Background(), func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case err := <-m.Failed():
			d.fail(err)
		}
	})
	closeMesh := func() {
		d.waitingWeb.Close()
		stopWatching()
		m.Close()
		_ = data.Close() // the lock ends with the process
	}
	d.node, err = cluster.Open(ctx, network{m}, cluster.Options{
		Broker: o, Data: data, Version: d.version, PublicAddress: c.Cluster.PublicAddress, Settings: d.sharedSettings, Logger: d.log,
		Monitors: c.Monitor.Config != "" || c.Monitor.Self, BeforeImport: joinAuthority, Awaits: waiting.Awaits, Stranded: m.Stranded,
	})
	if err != nil {
		if errors.Is(err, cluster.ErrMustRecover) {
			d.fail(err)
		}
		closeMesh()
		return nil, err
	}
	d.broker = d.node.Broker
	d.log.Info("joined the cluster", "node", m.Name(), "nodes", len(m.Members()))
	stopNode := background.Start(context.Background(), d.node.Monitor.Watch, d.logRules, func(ctx context.Context) {
		if err := d.node.Watch(ctx, &d.comparison); err != nil {
			d.fail(err)
		}
	})
	return func() {
		stopNode()
		closeMesh()
	}, nil
}

// nodeName returns the name of this node, or "" if the broker runs alone.
func nodeName(c config.Cluster) (name string, err error) {
	switch {
	case c.Listen == "":
		return "", nil
	case c.Name != "":
		return c.Name, nil
	}
	if name, err = os.Hostname(); err != nil {
		return "", fault.WithHint(err, "name the node with --cluster-name")
	}
	return name, nil
}

func meshOptions(c config.Cluster) (o mesh.Options, err error) {
	o = mesh.Options{Listen: c.Listen, Advertise: c.Advertise, Join: c.Addresses()}
	if o.Name, err = nodeName(c); err != nil {
		return o, err
	}
	if o.TLS, err = clusterTLS(c); err != nil {
		return o, err
	}
	return o, o.Check()
}

func (d *daemon) newMesh(data *cluster.Data) (*mesh.Mesh, error) {
	o, err := meshOptions(d.started.Cluster)
	if err != nil {
		return nil, err
	}
	o.Dir, o.Aside, o.Damage, o.Logger = data.LogDir(), data.AsideDir(), data.LogDamage(), d.log
	return mesh.New(o)
}

// BackUpNode writes a backup of the data directory of a stopped node.
func BackUpNode(ctx context.Context, dataDir, to string) (replicated.Extent, error) {
	return cluster.BackUpStopped(ctx, dataDir, to, cluster.LogReader{Node: mesh.NodeIn, Blocks: mesh.ReadStopped})
}

// network implements cluster.Network.
type network struct{ *mesh.Mesh }

func (n network) Roles() map[string]string {
	roles := map[string]string{}
	for _, m := range n.Members() {
		roles[m.Name] = m.Role
	}
	return roles
}

const passwordFileKey = "authentication.password_file"

// sharedSettings returns what should be the same on all nodes. For users, access rules and probes it is a hash of their
// files.
func (d *daemon) sharedSettings() map[string]string {
	all := map[string]string{}
	sections := []string{"authentication", "authorization", "identity", "queue", "retain", "shared", "quotas", "sparkplug", "history"}
	for _, s := range d.settings() {
		section, _, _ := strings.Cut(s.Key, ".")
		if slices.Contains(sections, section) {
			all[s.Key] = s.Value
		}
	}
	c := d.current.Load()
	all[passwordFileKey] = hashFile(c.Authentication.PasswordFile)
	all["bridges"] = sharedBridges(*c)
	all["authorization.policy"] = hashFile(c.Authorization.Policy)
	all["sinks"] = sink.Digest(c.Sinks)
	if m := d.started.Monitor; m.Config != "" || m.Self { // not every node needs a monitor
		all["monitor.config"] = hashFile(m.Config)
	}
	return all
}

func hashFile(name string) string {
	f, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // it was only read
	h := sha256.New()
	if _, err := io.Copy(h, io.LimitReader(f, 64<<20)); err != nil { // larger files are refused where they are parsed
		return ""
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// fail stops a node that cannot go on. Its clients find another one.
func (d *daemon) fail(err error) {
	d.log.Error("this node cannot go on, and stops", "err", err)
	d.stops.fail(err)
}
