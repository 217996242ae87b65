package mesh

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// Each account has its own TCP connection (a route) between two nodes, so that large blocks do not delay heartbeats.
const (
	logAccount     = "log"
	messageAccount = "messages"
	beatAccount    = "beats"
	systemAccount  = "system" // carries Raft
	routesPerNode  = 4
)

// Voting nodes and waiting nodes use separate JetStream domains, to protect the quorum of the meta group. Waiting nodes
// run without JetStream. If a NATS server has no leader and sees such nodes, it lowers the quorum, unless they are in
// another domain. Nodes of older releases set no domain, and so still see all servers.
const (
	votingDomain  = "voting"
	waitingDomain = "waiting"
)

// accounts configures the NATS accounts. It is text because server.Options cannot enable JetStream for an account.
const accounts = `
accounts {
	log      { users: [{user: log, password: %[1]q}], jetstream: enabled }
	messages { users: [{user: messages, password: %[1]q}] }
	beats    { users: [{user: beats, password: %[1]q}] }
	system   { users: [{user: system, password: %[1]q}] }
}
system_account: system
`

func (o Options) check() error {
	if o.Dir == "" {
		return errors.New("a cluster node needs a data directory")
	}
	return o.Check()
}

// Check returns what is wrong with the name and the addresses.
func (o Options) Check() error {
	invisible := func(r rune) bool { return r == ' ' || r == utf8.RuneError || !unicode.IsPrint(r) }
	if o.Name == "" || len(o.Name) > 255 || strings.ContainsFunc(o.Name, invisible) {
		return fmt.Errorf("node name %q must have 1 to 255 printable characters without spaces", o.Name)
	}
	addresses := append([]string{o.Listen}, o.Join...)
	if o.Advertise != "" {
		addresses = append(addresses, o.Advertise)
	}
	for _, address := range addresses {
		host, port := splitAddress(address)
		if port == 0 {
			return fmt.Errorf("cluster address %q must be host:port, with a port from 1 to 65535", address)
		}
		if o.TLS == nil && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return fmt.Errorf("cluster address %s: a non-loopback address needs TLS, with a secret or certificates", address)
		}
	}
	return nil
}

// splitAddress returns the parts of host:port. The port is 0 if the address is invalid.
func splitAddress(address string) (host string, port int) {
	host, digits, _ := net.SplitHostPort(address)
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return "", 0
	}
	return host, int(n)
}

func allInterfaces(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// withHost returns address with its host replaced, if that host means all interfaces. Other addresses are returned
// unchanged.
func withHost(address, replacement string) string {
	if host, port := splitAddress(address); allInterfaces(host) {
		return net.JoinHostPort(replacement, strconv.Itoa(port))
	}
	return address
}

// start runs the server, connects to it, and begins to watch the cluster.
func (m *Mesh) start(ctx context.Context) error {
	m.password = rand.Text()
	if err := m.listenOnIPv4(); err != nil {
		return err
	}
	if err := m.runServer(ctx); err != nil {
		return err
	}
	if m.ipv4 != nil {
		m.workers.Go(m.acceptRoutes)
	}
	if err := m.connect(m.password); err != nil {
		return fmt.Errorf("start the cluster node: %w", err)
	}
	m.warnOfLoopback(m.server.ClusterAddr())
	m.workers.Go(m.watch)
	m.workers.Go(m.sendBeats)
	m.workers.Go(m.keepRoutes)
	return nil
}

// warnOfLoopback logs if the name in Options.Listen has led to an address that other machines cannot reach. Debian
// gives a machine's own name the address 127.0.1.1.
func (m *Mesh) warnOfLoopback(bound *net.TCPAddr) {
	host, port := splitAddress(m.options.Listen)
	if bound != nil && bound.IP.IsLoopback() && host != "localhost" && net.ParseIP(host) == nil {
		m.logger.Warn("this node listens only on loopback, so other machines cannot reach it", "name", host, "address", bound.String(),
			"hint", fmt.Sprintf("listen on :%d, or correct the name in /etc/hosts", port))
	}
}

func (m *Mesh) runServer(ctx context.Context) error {
	var s *server.Server
	options, err := m.serverOptions(m.password)
	if err == nil {
		options.JetStream = true
		options.JetStreamDomain = votingDomain
		if m.empty.Load() {
			options.JetStream = false
			options.JetStreamDomain = waitingDomain
		}
		s, err = server.NewServer(options)
	}
	if err != nil {
		return fmt.Errorf("configure the cluster node: %w", err)
	}
	m.server = s
	s.SetLogger(serverLog{m}, false, false)
	s.Start()
	for !s.ReadyForConnections(watchInterval) {
		if err := m.interrupted(ctx); err != nil {
			return err
		}
	}
	m.local.Store(s)
	return nil
}

func (m *Mesh) serverOptions(password string) (*server.Options, error) {
	host, port := splitAddress(m.options.Listen)
	o := &server.Options{
		ServerName: m.serverName(),
		NoSigs:     true,
		// Without a client port NATS does not open the cluster port. Only this process knows the password.
		Host:          "127.0.0.1",
		Port:          server.RANDOM_PORT,
		AuthTimeout:   30,
		MaxPayload:    maxData + 1<<20,
		MaxPending:    4 * maxQueued,
		WriteDeadline: time.Minute,

		JetStream:              true,
		DisableJetStreamBanner: true,
		StoreDir:               m.options.Dir,
		SyncAlways:             true,
		JetStreamMaxStore:      maxStore,
		JetStreamMaxCatchup:    maxCatchUp,

		Routes: m.routeURLs(),
		Cluster: server.ClusterOpts{
			Name:           "myelin",
			Host:           host,
			Port:           cmp.Or(port, server.RANDOM_PORT), // see anyLocalPort
			Advertise:      m.options.Advertise,
			TLSConfig:      m.options.TLS.Clone(),
			PoolSize:       1,
			PinnedAccounts: routeAccounts()[1:],
			Compression:    server.CompressionOpts{Mode: server.CompressionOff},
			ConnectRetries: math.MaxInt32, // for nodes that are not in Routes
			PingInterval:   2 * time.Second,
			MaxPingsOut:    4,
			WriteDeadline:  10 * time.Second,
			WriteTimeout:   server.WriteTimeoutPolicyClose,
		},
	}
	if m.ipv4 != nil {
		o.Cluster.Host = "::1"
	}
	if o.Cluster.Advertise == "" && !allInterfaces(host) {
		// NATS would announce the source address of its connections, on which this node may not listen.
		o.Cluster.Advertise = m.options.Listen
	}
	return o, o.ProcessConfigString(fmt.Sprintf(accounts, password))
}

// addresses returns the addresses in Options.Join together with the addresses of the other known members.
func (m *Mesh) addresses() []string {
	addresses := slices.Clone(m.options.Join)
	for _, n := range m.roster.get().Nodes {
		if n.Name != m.Name() && n.Address != "" {
			addresses = append(addresses, n.Address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// routeURLs returns the routes to configure in NATS. If there are fewer than three, it pads the list with routes to
// this node itself, which NATS counts but does not use.
//
// The padding keeps two nodes from founding a cluster alone. To elect a leader, nodes without data need as many votes
// as they have configured routes.
func (m *Mesh) routeURLs() []*url.URL {
	addresses := m.addresses()
	for len(addresses) < minNodes && m.options.Listen != anyLocalPort {
		addresses = append(addresses, withHost(m.options.Listen, "127.0.0.1"))
	}
	var urls []*url.URL
	for _, address := range addresses {
		urls = append(urls, &url.URL{Scheme: "nats-route", Host: address})
	}
	return urls
}

func (m *Mesh) connect(password string) error {
	for account, conn := range map[string]**nats.Conn{
		logAccount: &m.logConn, messageAccount: &m.messageConn, beatAccount: &m.beatConn, systemAccount: &m.systemConn,
	} {
		c, err := nats.Connect("", nats.InProcessServer(&m.local), nats.UserInfo(account, password), nats.Timeout(time.Minute),
			nats.MaxReconnects(-1), nats.ReconnectWait(watchInterval), nats.ReconnectBufSize(-1),
			nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
				m.logger.Debug("nats client", "account", account, "error", err)
			}))
		if err != nil {
			return err
		}
		*conn = c
	}
	_, messages := m.messageConn.Subscribe(messageSubject(m.Name(), "*"), m.dispatch)
	_, beats := m.beatConn.Subscribe(beatSubject, m.receiveBeat)
	_, refusals := m.logConn.Subscribe(m.refusals, func(*nats.Msg) { m.refused.Store(true) })
	var echoes error
	for _, conn := range m.echoConns() {
		_, err := conn.Subscribe(echoSubject, m.answerEcho)
		echoes = errors.Join(echoes, err)
	}
	return errors.Join(messages, beats, refusals, echoes, m.messageConn.FlushTimeout(time.Minute))
}

// Phrases in the log of NATS, in lower case. TestNATSWasChecked finds them in its source.
const (
	removedPhrase   = "was removed from the cluster"
	duplicatePhrase = "has a duplicate name"
	orphanPhrase    = "detected orphaned stream"
	fullPhrase      = "no space left"
	indexPhrase     = "stream state" // an index, which NATS rebuilds from the files that examine has checked
)

// fatalPhrases returns the phrases that NATS logs when JetStream fails. Searching the log is necessary for two reasons.
// Mesh.watch notices that JetStream has stopped, but cannot tell why. And only the log distinguishes a failed write to
// the stream from a replica that is merely lagging.
func fatalPhrases() []string {
	return []string{"critical write error", "will be disabled", "disabling jetstream"}
}

func damagePhrases() []string { return []string{"corrupt", "checksum", fullPhrase} }

// serverLog passes the output of NATS to slog. It also picks out the faults that NATS reports in no other way.
type serverLog struct{ m *Mesh }

func (l serverLog) Tracef(format string, v ...any)  { l.Debugf(format, v...) }
func (l serverLog) Noticef(format string, v ...any) { l.Debugf(format, v...) }
func (l serverLog) Warnf(format string, v ...any)   { l.Errorf(format, v...) }

func (l serverLog) Debugf(format string, v ...any) {
	l.m.logger.Debug("nats", "detail", fmt.Sprintf(format, v...))
}

func (l serverLog) Errorf(format string, v ...any) {
	text := fmt.Sprintf(format, v...)
	mentions := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(strings.ToLower(text), p) })
	}
	level := slog.LevelDebug
	switch {
	case mentions(removedPhrase):
		l.m.fail(l.m.removedError())
	case mentions(fatalPhrases()...):
		l.Fatalf("%s", text)
	case mentions(duplicatePhrase):
		if !l.m.duplicate.Swap(true) {
			level = slog.LevelWarn
		}
	case mentions(damagePhrases()...) && (!mentions(indexPhrase) || mentions(fullPhrase)):
		level = slog.LevelWarn
	case mentions(orphanPhrase):
		l.m.logger.Warn("this node deletes its copy of the log, because the cluster does not list it",
			"hint", "this is expected only if the log has moved to other nodes; check with `myelin ctl cluster verify`")
	}
	l.m.logger.Log(context.Background(), level, "nats", "detail", text)
}

func (l serverLog) Fatalf(format string, v ...any) {
	l.m.fail(fmt.Errorf("the cluster node failed: %s", fmt.Sprintf(format, v...)))
}
