// Package mesh connects the nodes of a cluster. It provides one replicated log and messages from node to node. It
// embeds a NATS server for both, and is the only package that depends on NATS.
//
// Start with [New]. server.go configures NATS, routes.go opens missing connections, and join.go waits for the cluster.
// damage.go checks the node's files against its recorded progress (mark.go). vote.go and empty.go keep a node that has
// lost data from voting. log.go and follow.go use a JetStream stream as the log.
//
// In watch.go the nodes exchange heartbeats, from which each derives its view of the cluster. detector.go and timers.go
// shorten the time without a leader. throttle.go helps a follower to catch up. strangers.go keeps the nodes of
// different clusters apart. stopped.go reads the log of a stopped node.
//
// There are two Raft groups. All nodes are in JetStream's meta group, which defines the members. Three or five nodes
// are also in the group of the log.
package mesh

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

const (
	minNodes     = 3
	maxReplicas  = 5
	maxData      = 24 << 20 // of a block or a message
	maxQueued    = 64 << 20 // bytes that wait for one receiver
	maxCatchUp   = 1 << 20  // bytes on their way to replicas that catch up; heartbeats wait behind them
	maxStore     = 1 << 50  // the default depends on the space that is free at the start
	handoverTime = time.Second
)

var errClosed = errors.New("the connection to the cluster is closed")

// Options configures a node.
type Options struct {
	Name      string       // unique in the cluster
	Dir       string       // holds this node's copy of the log
	Aside     string       // receives that copy if it is damaged; on the same file system
	Damage    error        // if not nil, the reason why that copy counts as damaged, whatever its files show
	Listen    string       // host:port for the other nodes
	Advertise string       // host:port at which other nodes reach this node, if it differs from Listen
	Join      []string     // host:port of nodes, with or without this one
	TLS       *tls.Config  // from TLSFromSecret or TLSFromFiles; nil only on loopback
	Rescue    string       // tells the operator how to bring the data of this node into another cluster
	Logger    *slog.Logger // nil discards the output
	// Admit, if not nil, is called before the node takes part in elections, which makes it a member. It can send
	// requests to the peers. Its error ends Join.
	Admit func(ctx context.Context, m *Mesh, peers []string) error
}

// Mesh is a node's connection to its cluster. Its methods are safe for concurrent use.
type Mesh struct {
	options Options
	logger  *slog.Logger
	server  *server.Server
	roster  *roster
	ipv4    net.Listener // the cluster port, unless NATS has opened it; see ipv4.go

	affiliation affiliation
	congestion  congestion

	password   string     // of the server's accounts
	restarting sync.Mutex // keeps watch from using server while restartWithJetStream replaces it
	local      inProcess

	logConn, messageConn, beatConn, systemConn *nats.Conn

	ctx     context.Context // ends when the node stops
	cancel  context.CancelFunc
	workers sync.WaitGroup
	closing sync.Once

	failed    chan error
	failing   sync.Once
	resend    chan struct{}
	refusals  string      // the subject that reports blocks which no leader received
	refused   atomic.Bool // such a report has arrived
	duplicate atomic.Bool // a node with the same name has connected
	empty     atomic.Bool // JetStream does not run yet, see vote.go
	found     atomic.Pointer[finding]
	stored    atomic.Pointer[stored]
	mark      mark          // from the last run
	observed  chan struct{} // there is a new view
	view      atomic.Pointer[view]
	obstacle  atomic.Pointer[string]
	elections atomic.Uint64 // see LeaderChanges

	mu     sync.Mutex        // guards the fields below
	beats  map[string]beat   // the last heartbeat of each other node, by ID
	queues map[string]*queue // by kind
	probes []probeResult     // the last ones, until the node has joined
}

// New returns a node that does not run yet. Call Join.
func New(o Options) (*Mesh, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	roster, err := loadRoster(o.Dir, o.Name)
	if err != nil {
		return nil, err
	}
	m, err := newMesh(o, roster)
	if err == nil {
		m.empty.Store(true)
	}
	return m, err
}

func newMesh(o Options, roster *roster) (*Mesh, error) {
	if err := shortenTimers(); err != nil {
		return nil, err
	}
	m := &Mesh{
		options:  o,
		logger:   cmp.Or(o.Logger, slog.New(slog.DiscardHandler)),
		roster:   roster,
		failed:   make(chan error, 1),
		resend:   make(chan struct{}, 1),
		observed: make(chan struct{}, 1),
		refusals: nats.NewInbox(),
		beats:    map[string]beat{},
		queues:   map[string]*queue{},
	}
	m.congestion.wake = make(chan struct{}, 1)
	m.options.TLS = m.withLabel(o.TLS)
	m.affiliation.strangers = map[string]time.Time{}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.found.Store(&finding{})
	m.view.Store(&view{})
	m.obstacle.Store(new("this node is reading its copy of the log"))
	return m, nil
}

// Join starts the node. It blocks until the log exists and the node can use it, or ctx ends. Meanwhile it logs what it
// is waiting for, which Obstacle also returns. A new cluster forms once all nodes in Options.Join are running and there
// are at least three nodes. If Join returns an error, the node has stopped.
func (m *Mesh) Join(ctx context.Context) error {
	for _, step := range []func(context.Context) error{m.checkRemoved, m.checkName, m.examineFiles, m.start, m.startJetStream, m.join} {
		if err := step(ctx); err != nil {
			m.stop()
			return err
		}
	}
	m.workers.Go(m.maintain)
	m.workers.Go(m.measureCongestion)
	m.workers.Go(m.scrub)
	return nil
}

// Close hands over leadership and stops the node. It needs no quorum, and does not wait for a running handler.
func (m *Mesh) Close() {
	m.closing.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), handoverTime)
		defer cancel()
		if err := m.StepDown(ctx); err != nil {
			m.logger.Debug("stopping without a new leader", "error", err)
		}
		m.stop()
	})
}

// Name returns the name of this node.
func (m *Mesh) Name() string { return m.options.Name }

// Failed returns a channel that receives one error if the node can no longer take part in the log, for example because
// its disk is full.
func (m *Mesh) Failed() <-chan error { return m.failed }

func (m *Mesh) fail(err error) {
	if m.ctx.Err() == nil {
		m.failing.Do(func() { m.failed <- err })
	}
}

func (m *Mesh) stop() {
	m.cancel()
	if m.ipv4 != nil {
		_ = m.ipv4.Close() // it fails only if it is closed
	}
	if m.server != nil {
		shutDown(m.server)
	}
	for _, c := range []*nats.Conn{m.logConn, m.messageConn, m.beatConn, m.systemConn} {
		if c != nil {
			c.Close()
		}
	}
	m.workers.Wait()
	m.view.Store(&view{replicas: m.view.Load().replicas})
}
