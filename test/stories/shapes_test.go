//go:build unix

package stories

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/cluster/replicated"
	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/topic"
)

// shape is how the broker keeps its data.
type shape string

const (
	inMemory  shape = "memory"
	onDisk    shape = "disk"
	inCluster shape = "cluster"
)

// site runs one broker, or three nodes.
type site struct {
	shape    shape
	settings words
	rules    *rules
	quotas   quotas
	service  service
	dropped  func(event)
	auditor  auditor
	log      *simulated.Cluster
	nodes    []*node
	full     atomic.Bool
	scarce   *scarcity // nil: disk and memory have no limits
	serving  sync.WaitGroup
}

// node is a broker from its start to its end.
type node struct {
	*broker.Broker
	listener *listener
	files    volume
	network  *simulated.Node
	engine   *replicated.Engine
	outcomes *outcome.Ledger // of a single broker
	stop     context.CancelFunc
	killed   atomic.Bool
	applying atomic.Bool
	ended    atomic.Bool
	drops    atomic.Uint64 // those that it has reported
}

func (s *site) open(newVolume func() volume) {
	s.nodes = make([]*node, 1)
	if s.shape == inCluster {
		s.nodes, s.log = make([]*node, 3), simulated.New("log")
	}
	for i := range s.nodes {
		s.start(i, newVolume())
	}
}

func (s *site) close() {
	for _, n := range s.nodes {
		n.stop()
	}
	s.serving.Wait()
}

func (s *site) options() broker.Options {
	set := s.settings
	o := broker.Options{
		IO: "goroutine", Loops: 1, SysInterval: -1, MaxMemory: -1, MaxReconnects: -1, Authorizer: s.rules, AllowUnauthenticated: true,
		Logger: slog.New(slog.DiscardHandler), MaxOutboundBytes: set.number("outbound"), Quotas: s.quotas.forBroker(),
		Queue: broker.QueueOptions{
			MaxMessages: set.number("queue"), MaxBytes: set.number("bytes"), QoS0: set.has("qos0"),
			MinRate: set.number("rate"),
			Policy:  map[string]broker.QueuePolicy{"drop_new": broker.DropNew, "refuse": broker.Refuse}[set.text("policy")],
		},
		Shared: map[string]broker.Strategy{
			"random": broker.Random, "sticky": broker.Sticky, "least_inflight": broker.LeastInflight,
		}[set.text("shared")],
	}
	if set.has("service") {
		o.Authorizer = &s.service
	}
	if set.has("track") {
		privileged.OptionsOf(&o).Messages = messagerule.List{
			{Topics: []string{latestTopic}, Track: true, Latest: set.has("latest")}, {Topics: trackedTopics, Track: true},
		}
	}
	if s.scarce != nil {
		o.MaxMemory = scarceMemory
		setForTest(&o, "memoryInUse", s.scarce.memoryInUse)
	}
	if *transcript {
		o.Logger = slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	return o
}

// setForTest sets an option that is for tests, and so not exported.
func setForTest[T any](o *broker.Options, name string, value T) {
	field := reflect.ValueOf(o).Elem().FieldByName(name)
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(value))
}

func (s *site) start(i int, files volume) {
	n := &node{files: files, listener: &listener{arrivals: make(chan *socket), closed: make(chan struct{})}}
	o := s.options()
	o.Listeners = []broker.Listener{{URL: "tcp://story:1883", Open: n.listener}}
	report := func(e event) {
		n.drops.Add(1)
		if !n.killed.Load() {
			s.dropped(e)
		}
	}
	var observed atomic.Bool // an observer learns more, but misses what is dropped during the start
	o.Events.Dropped = func(client, name string, why broker.DropReason) {
		if !observed.Load() {
			report(event{kind: dropped, client: client, topic: name, why: why})
		}
	}
	n.Broker = s.newBroker(n, fmt.Sprint("node", i+1), o)
	if s.shape != inCluster {
		n.outcomes = must(privileged.Of(n.Broker).Outcomes(context.Background()))
	}
	if s.settings.has("track") {
		s.auditor.listen(n)
	}
	synctest.Wait()
	if !s.settings.has("unobserved") {
		observed.Store(true)
		n.Observe(func(x broker.Observation) {
			if x.Kind == broker.Lost || x.Kind == broker.Refused {
				e := event{kind: dropped, client: x.ClientID, why: x.Why}
				if x.Message != nil {
					e.topic, e.name = string(x.Message.Topic()), nameOf(x.Message)
				}
				if s.shape != inMemory && e.name == "empty" { // its payload may be only on the disk
					e.name = ""
				}
				report(e)
			}
		})
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stop, s.nodes[i] = stop, n
	s.serving.Go(func() { check(n.Serve(ctx)); n.ended.Store(true) })
	synctest.Wait()
}

func (s *site) newBroker(n *node, name string, o broker.Options) *broker.Broker {
	switch s.shape {
	case inCluster:
		n.network = s.log.Join(name)
		privileged.OptionsOf(&o).OpenCluster = func(b store.Node) (store.Cluster, error) {
			state := replicated.Options{Node: b, Dir: n.files.dir(), FS: n.files, Logger: o.Logger}
			if s.scarce != nil {
				state.MinFree = s.scarce.minFree()
			} else if name != "node1" { // they read each saved message from the disk
				state.CacheBytes = 1
			}
			n.engine = must(replicated.Open(context.Background(), follower{n.network, &n.applying}, state))
			return n.engine, nil
		}
		return must(broker.New(o))
	case onDisk:
		// Without the file clock, the wall clock of the bubble tells how long the broker was off, and not the real one.
		_ = n.files.Remove(n.files.dir() + "/clock")
		o.DataDir = n.files.dir()
		setForTest(&o, "tuneDisk", func(d *disk.Options) {
			d.FS = n.files
			if s.scarce == nil {
				d.FS = gauge{n.files, &s.full}
				d.ReserveBytes = -1
				d.MemTableBytes = 256 << 10
			}
		})
	}
	return must(broker.New(o))
}

// lag delays all nodes of a cluster but one.
func (s *site) lag(except int, d time.Duration) {
	for i, n := range s.nodes {
		if i != except {
			n.network.Lag(d)
		}
	}
}

// level reports whether all nodes that run have applied the same part of the log.
func (s *site) level() bool {
	positions := map[uint64]bool{}
	for _, n := range s.nodes {
		if n.engine != nil && !n.killed.Load() && n.engine.Available() == nil {
			positions[n.engine.Status().Position] = true
			if n.applying.Load() {
				return false
			}
		}
	}
	return len(positions) <= 1
}

// kill ends a node, and returns what it had synced to its disk. Nothing that it does from now on has an effect.
func (n *node) kill() volume {
	n.killed.Store(true)
	if n.network != nil {
		n.network.Cut(true)
	}
	left := n.files.afterCrash()
	n.stop()
	return left
}

// ledger returns the ledger of a node. Unlike a query, it causes no write.
func (n *node) ledger() *outcome.Ledger {
	if n.engine != nil {
		return n.engine.Ledger()
	}
	return n.outcomes
}

// uncounted returns how many drops the node has reported that its counters do not show.
func (n *node) uncounted() int {
	missing := int(n.drops.Load())
	for _, count := range n.Stats().Dropped {
		missing -= int(count)
	}
	return missing
}

// follower is the network of a node. It shows whether the node is in the middle of a block, where it may wait.
type follower struct {
	*simulated.Node
	applying *atomic.Bool
}

// Follow implements replicated.Network.
func (f follower) Follow(ctx context.Context, after uint64, apply func(uint64, []byte) error) (truncated bool, err error) {
	return f.Node.Follow(ctx, after, func(position uint64, block []byte) error {
		f.applying.Store(true)
		defer f.applying.Store(false)
		return apply(position, block)
	})
}

// rules are access rules that allow everything except what a story has denied. They implement broker.ReadFilter.
type rules struct {
	filter bool
	mu     sync.Mutex
	epoch  uint32
	denied map[rule]bool
}

type rule struct{ client, action, topic string }

func (r *rules) set(x rule, denied bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epoch++
	r.denied[x] = denied
}

// denies reports whether an action is denied for any topic that matches filter.
func (r *rules) denies(client, action, filter string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for x, denied := range r.denied {
		if denied && x.client == client && x.action == action && topic.Match(filter, x.topic) {
			return true
		}
	}
	return false
}

func (r *rules) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	action := "read"
	if q.Action == broker.Publish {
		action = "write"
	}
	if (q.Action == broker.Subscribe && r.filter) || !r.denies(q.Client.ID, action, q.Topic) {
		return broker.Allow
	}
	return broker.Deny
}

func (r *rules) Epoch() uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.epoch
}

func (r *rules) Filters() bool { return r.filter }

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
