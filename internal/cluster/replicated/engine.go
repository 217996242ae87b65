// Package replicated is the store of a cluster. Each node appends its changes to one replicated log, and applies the
// whole log to its own copy of the state: sessions, subscriptions, queues and retained messages. A call completes when
// its node has applied it, so a majority has it on disk by then.
//
// Start with DESIGN.md, then with Engine.Publish. The files state*.go say what the records do.
package replicated

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options configure an Engine.
type Options struct {
	store.Node
	Dir    string
	FS     vfs.FS // nil: the disk
	Logger *slog.Logger
	// Members returns the names of the nodes that a new cluster, or a change of its format, waits for. It may be nil.
	Members func() []string
	// Awaits is called with the reason why a node that has caught up does not accept clients yet. It may be nil.
	Awaits func(reason string)
	// Import gives the cluster the data of this node, before a new cluster takes clients. It may be nil.
	Import func(context.Context, *Engine) error
	// MinFree is the free space of the disk below which messages are refused. See LeastFree.
	MinFree int64
	// CacheBytes limits the memory for queued messages that stay cached after they were saved. 0 means 4 MiB.
	CacheBytes int64

	leastLog int64 // replaces the constant in tests
}

// Engine is one node of a store.Cluster.
type Engine struct {
	o       Options
	net     Network
	db      *pebble.DB
	life    context.Context
	stop    context.CancelCauseFunc
	running sync.WaitGroup
	dumping sync.RWMutex // read-locked by each Dump, and write-locked by Close

	dbOptions  *pebble.Options
	committing sync.Mutex // held while the database has a part of a checkpoint

	writer     writer
	relaying   relaying
	delivered  delivered
	barrier    barrier
	copies     copies
	reads      reads
	room       room
	catalog    catalog
	timekeeper timekeeper

	// mu guards the contents of state and of the handles, and the fields of this group. Only the goroutine that applies
	// blocks changes the state, so it may read without the lock.
	mu         sync.Mutex
	state      atomic.Pointer[state]
	handovers  map[string]*claim // by client identifier
	digest     Digest
	hashes     hashes
	freed      freed
	syncs      syncTimes
	wallLeads  map[string]int64 // by node, in milliseconds; see noteClock
	recovered  bool             // the broker has called Recover, so its access rules are complete
	unchecked  []unchecked      // messages whose access check waits for Recover
	afterWills []*claim         // claims that wait for the due will of their client

	strayCopies       int  // see Status
	publishesOutcomes bool // after the last block

	joined       atomic.Bool   // the node has applied its first block, and so everything that happened before its start
	format       atomic.Uint32 // the format that the node may write; it changes under mu
	firstJoin    chan struct{}
	willsDue     chan struct{}
	confirmedAt  atomic.Int64 // when the node last applied a block of its own
	saved        atomic.Uint64
	offset       atomic.Int64 // state.offset
	nextDeadline atomic.Int64

	// These fields are used only by the goroutine that applies blocks, and by the checkpoint that it has started. A
	// node's "hello" is the first block that it writes after a start.
	helloApplied bool   // the state has the hello of this incarnation
	loaded       uint64 // the position of the state at the start, until the node has applied its hello
	saving       sync.WaitGroup
	saveErr      error
	savedAt      int64
	savedSerial  uint64
	unsavedBytes int
}

var (
	errClosed       = errors.New("the node has stopped")
	errCatchingUp   = errors.New("this node is catching up with the cluster")
	errNoMajority   = errors.New("this node cannot reach a majority of the cluster")
	errSlowMajority = fmt.Errorf("%w in time: enough nodes are connected, but the log confirms no write, as with slow disks or lines",
		errNoMajority)
)

const (
	// goodbyeTime is how long Close waits for a majority.
	goodbyeTime = 2 * time.Second
	// callTime is how long the blocking methods wait for a majority.
	callTime = 10 * time.Second
)

// Open loads the state of this node. It blocks until the node has caught up with the log and the cluster accepts
// clients.
func Open(ctx context.Context, net Network, o Options) (*Engine, error) {
	e := &Engine{o: o, net: net, firstJoin: make(chan struct{}, 1), willsDue: make(chan struct{}, 1)}
	e.life, e.stop = context.WithCancelCause(context.Background())
	e.writer.wake = make(chan struct{}, 1)
	e.relaying.wake = make(chan struct{}, 1)
	e.barrier.wake = make(chan struct{}, 1)
	e.reads.wake = make(chan struct{}, 1)
	e.room.free.Store(-1)
	e.room.memory = o.Memory.OrMachine()
	e.writer.format = e.writtenFormat
	e.writer.memory = e.o.Memory
	if err := e.openDatabase(); err != nil {
		return nil, classify(fmt.Errorf("open the state in %s: %w", o.Dir, err))
	}
	e.catalog = catalog{Table: catalogdb.New(e.db), e: e}
	err := errors.Join(e.openClock(), classify(e.load()))
	if err == nil {
		err = errors.Join(net.Handle("copy", e.serveCopy), net.Handle("forward", e.receive), net.Handle("full", e.serveFull),
			net.Handle("barrier", e.serveBarrier), net.Handle("disconnect", e.serveDisconnect), net.Handle("format", serveFormat),
			net.Handle(hashKind, e.serveHash), net.Handle("tight", e.serveTight), net.Handle(withdrawKind, e.serveWithdraw))
	}
	if err != nil {
		return nil, errors.Join(err, e.Close(ctx))
	}
	e.loaded = e.saved.Load()
	e.format.Store(uint32(e.state.Load().format))
	e.resumeTime(ctx)
	e.writer.restart()
	e.running.Go(func() { e.stop(e.follow()) })
	e.running.Go(e.write)
	e.running.Go(e.sendRelayed)
	e.running.Go(e.watchClients)
	e.running.Go(e.watchLinks)
	e.running.Go(e.runBarrier)
	e.running.Go(e.watchRoom)
	e.running.Go(e.reclaim)
	e.running.Go(e.compareHashes)
	e.running.Go(e.judgeWills)
	for range readers {
		e.running.Go(e.read)
	}
	select {
	case <-e.firstJoin:
		e.keepTime()
		e.running.Go(e.tidy)
		if err = e.enter(ctx); err == nil {
			e.running.Go(e.negotiate)
			e.running.Go(e.watchCapacity)
			return e, nil
		}
	case <-ctx.Done():
		err = ctx.Err()
	case <-e.life.Done():
		err = e.Err()
	}
	closing, cancel := context.WithTimeout(context.Background(), goodbyeTime)
	defer cancel()
	return nil, errors.Join(err, e.Close(closing))
}

// Close implements store.Engine.
func (e *Engine) Close(ctx context.Context) error {
	if e.Available() == nil {
		short, cancel := context.WithTimeout(ctx, goodbyeTime)
		defer cancel()
		if err := e.call(short, record{kind: kindGoodbye}); err != nil {
			e.o.Logger.Warn("the cluster was not told that this node stops", "err", err)
		}
	}
	e.stop(errClosed)
	closed := make(chan error, 1)
	go func() { // a database that has failed never answers
		e.running.Wait()
		e.dumping.Lock()
		defer e.dumping.Unlock()
		closed <- errors.Join(e.copies.closeIdle(0), e.catalog.Close(), e.db.Close())
	}()
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stopped is closed when the engine has failed or was closed.
func (e *Engine) Stopped() <-chan struct{} { return e.life.Done() }

// Err returns why the engine has failed, or nil. That is a *DamageError if the fault is in this node's state.
func (e *Engine) Err() error {
	if err := context.Cause(e.life); err != nil && err != errClosed {
		return classify(err)
	}
	return nil
}

// Available implements store.Cluster.
func (e *Engine) Available() error {
	switch {
	case e.life.Err() != nil:
		return context.Cause(e.life)
	case !e.joined.Load():
		return errCatchingUp
	case e.now()-e.confirmedAt.Load() > lease:
		if 1+len(e.net.Peers()) >= e.net.Majority() {
			return errSlowMajority
		}
		return errNoMajority
	}
	return nil
}

// now returns the broker's time in milliseconds.
func (e *Engine) now() int64 { return e.o.Now() / 1e6 }

// Publish implements store.Engine.
func (e *Engine) Publish(m *packet.Publish, _ []store.Target, from store.Inbound, c store.Completer, tok uint64) (done bool, err error) {
	if from.Replaces != nil {
		return e.replace(from.Replaces, m, c, tok)
	}
	if from.Tracking != nil {
		if err := e.checkTracked(); err != nil {
			return true, err
		}
	}
	r := record{kind: kindPublish, msg: m, id: from.ID, tracking: from.Tracking, isOutcome: from.Outcome && e.CanTrack()}
	if e.writes(format16) {
		r.sender = from.Sender
	} else if r.tracking != nil {
		r.tracking.Head.Latest = false
	}
	r.forbidden = e.forbidden(m, func(st *state) []*session { return st.toCheck(m) })
	if h, ok := from.From.(*handle); ok {
		r.epoch = h.epoch
	} else if h, ok := from.WillOf.(*handle); ok {
		r.kind = kindPublishWill
		r.epoch = h.epoch
	}
	if r.kind == kindPublish && !from.Redelivery {
		if !e.canStore(m) {
			return true, store.ErrTooLarge
		}
		if err := e.checkRoom(&r); err != nil {
			return true, err
		}
	}
	if m.QoS() == 0 || r.kind == kindPublishWill {
		e.announceRelayed(m.Topic())
	}
	if m.QoS() > 0 {
		err = e.writer.add(r, c, tok)
		return err != nil, err
	}
	release := e.holdTopic(&r)
	if release == nil {
		e.countLost(1, e.net.Name(), errTopicInLog)
		err = e.writer.add(record{kind: kindRelayed, epoch: r.epoch}, c, tok) // it only completes the call, in order
		return err != nil, err
	}
	if err = e.writer.add(r, &releaseTopic{release, c}, tok); err != nil {
		release()
	}
	return err != nil, err
}

// releaseTopic completes the call for a QoS 0 message, after it has ended the hold on its topic.
type releaseTopic struct {
	release   func()
	completer store.Completer
}

// Done implements store.Completer.
func (x *releaseTopic) Done(tok uint64, err error) {
	x.release()
	x.completer.Done(tok, err)
}

// HandOn implements store.Engine. The state chooses the members.
func (e *Engine) HandOn(from store.Session, moves []store.Move) {
	h := from.(*handle)
	for i := range moves {
		x := &moves[i]
		reserved := x.Taken
		if !reserved {
			reserved = h.reserve(x.LSN)
		}
		if reserved {
			x.Done = true
			h.propose(record{kind: kindHandOn, serial: x.LSN}, nil, 0)
		}
	}
}

// completion is a function that is a store.Completer.
type completion func(error)

// Done implements store.Completer.
func (f completion) Done(_ uint64, err error) { f(err) }

// propose adds a record to the log, and reports the outcome to c. It always returns false, so that a method with a
// "done" result can end with "return e.propose(...)".
//
// If the record is refused, c is called before propose returns. That cannot deadlock: only records with lists or
// messages can be too large, and the callers that propose such records hold no lock that c needs.
func (e *Engine) propose(r record, c store.Completer, tok uint64) bool {
	if err := e.writer.add(r, c, tok); err != nil && c != nil {
		c.Done(tok, err)
	}
	return false
}

// call adds a record to the log, and waits for its result.
func (e *Engine) call(ctx context.Context, r record) error {
	if err := e.Available(); err != nil {
		return err
	}
	result := make(chan error, 1)
	e.propose(r, completion(func(err error) { result <- err }), 0)
	return e.await(ctx, result)
}

func (e *Engine) await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("wait for a majority of the cluster: %w", ctx.Err())
	case <-e.life.Done():
		return context.Cause(e.life)
	}
}

// Recover implements store.Engine. Sessions stay in the engine until they are claimed.
func (e *Engine) Recover(func(*store.StoredSession) bool) error {
	e.mu.Lock()
	wills := e.unchecked
	e.recovered = true
	e.unchecked = nil
	e.mu.Unlock()
	e.withdrawForbidden(wills)
	return nil
}

// Retained implements store.Engine.
func (e *Engine) Retained(filter string) *route.Cursor[*packet.Publish] {
	return e.state.Load().retainedIndex.Retained(filter)
}

// RetainedMessage implements store.Engine.
func (e *Engine) RetainedMessage(name string) *packet.Publish {
	return e.state.Load().retainedIndex.RetainedMessage(name)
}

// RetainedLevels implements store.Engine.
func (e *Engine) RetainedLevels(above, after string, limit int) []route.Level[*packet.Publish] {
	return e.state.Load().retainedIndex.RetainedLevels(above, after, limit)
}

// RetainedLevel implements store.Engine.
func (e *Engine) RetainedLevel(name string) route.Level[*packet.Publish] {
	return e.state.Load().retainedIndex.RetainedLevel(name)
}

// ExpireRetained implements store.Engine.
func (e *Engine) ExpireRetained(p *packet.Publish) {
	e.mu.Lock()
	defer e.mu.Unlock()
	name := string(p.Topic())
	if m := e.state.Load().retained[name]; m != nil && m.publish == p && e.Available() == nil {
		e.propose(record{kind: kindExpireRetained, name: name, serial: m.serial}, nil, 0)
	}
}
