package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// Options configure a Set.
type Options struct {
	Broker *broker.Broker
	Logger *slog.Logger
	// Node is the name of the broker in its cluster, or "".
	Node string
	// MaxQueued is the default of Spec.MaxQueued. If it is 0, DefaultMaxQueued applies.
	MaxQueued int64
}

// DefaultMaxQueued is the usual limit of a queue, in bytes.
const DefaultMaxQueued = 1 << 30

// maxQueuedInMemory is the usual limit of a queue if the broker stores nothing.
const maxQueuedInMemory = 256 << 20

// FittingMaxQueued returns the usual limit of a queue, lowered to fit the memory and the disk of the data directory.
func FittingMaxQueued(dataDir string, inMemory bool) int64 {
	limit := int64(DefaultMaxQueued)
	if inMemory {
		limit = budget.OfProgram().Share(maxQueuedInMemory)
	}
	if disk, err := vfs.Default.GetDiskUsage(dataDir); err == nil && disk.TotalBytes > 0 {
		limit = min(limit, int64(disk.TotalBytes/4))
	}
	return limit
}

// Set runs the forwards of a broker. Its methods are safe for concurrent use.
type Set struct {
	o    Options
	life context.Context
	end  func()

	changing sync.Mutex // held while workers start or stop
	mu       sync.Mutex
	all      map[string]*runner // by name
}

// runner is a forward with the goroutine that runs it.
type runner struct {
	*Queue
	stop func() // it waits; nil while nothing runs
}

// NewSet returns an empty Set. Its forwards will stop when ctx ends. Call Close before the broker closes.
func NewSet(ctx context.Context, o Options) *Set {
	s := &Set{o: o, all: map[string]*runner{}}
	s.life, s.end = context.WithCancel(ctx)
	err := privileged.Of(o.Broker).OnForwardNotice(s.receive)
	if err != nil {
		o.Logger.Error("this node cannot hand forwards on, or take them from a node that runs", "err", err)
	}
	return s
}

// Close stops all workers, and waits for them.
func (s *Set) Close() {
	s.end()
	s.changing.Lock()
	defer s.changing.Unlock()
	for _, r := range s.runners() {
		r.halt()
	}
}

func (r *runner) halt() {
	if r.stop != nil {
		r.stop()
		r.stop = nil
	}
}

func (s *Set) runners() []*runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.all), func(a, b *runner) int { return strings.Compare(a.Name(), b.Name()) })
}

// open returns the queue of a forward, and reserves its sessions.
func (o *Options) open(spec Spec) (*Queue, error) {
	node := ""
	if spec.EachNode {
		node = o.Node
	}
	id := cmp.Or(spec.SessionID, SessionOf(spec.Name, node))
	spec.MaxQueued = cmp.Or(spec.MaxQueued, o.MaxQueued, DefaultMaxQueued)
	log := o.Logger.With("forward", spec.Name)
	q := &Queue{Broker: o.Broker, Log: log, Node: o.Node, spec: spec, id: id, session: privileged.Of(o.Broker).Forward(id)}
	q.aside = privileged.Of(o.Broker).Forward(q.asideID())
	q.log = log
	q.logged = map[string]time.Time{}
	q.nudged = make(chan struct{}, 1)
	q.handover.notices = make(chan store.ForwardNotice, maxNotices)
	q.status = Status{
		Name: spec.Name, Kind: spec.Kind, Destination: spec.Destination, SessionID: id, State: Starting, Since: time.Now(),
		MaxQueued: spec.MaxQueued, Holds: spec.Holds, Drops: map[string]uint64{},
	}
	q.lost = q.brokerDrops()
	q.losses = map[string]Loss{}
	if id == store.HistoryID { // the history loses the messages that the store would otherwise refuse because of it
		privileged.Of(o.Broker).Forwards().History.Store(spec.Holds)
		privileged.Of(o.Broker).Forwards().SetHistoryExcept(spec.Except)
	}
	privileged.Of(o.Broker).Forwards().SetBridge(id, spec.IsBridge)
	privileged.Of(o.Broker).Forwards().SetExcept(id, spec.Except)
	asideBytes := spec.MaxQueued
	// A single broker treats rejected messages as session.Irreplaceable, which may fill a queue to twice its limit.
	if o.Node == "" {
		asideBytes = max(asideBytes/2, 1)
	}
	// The main session of a removed forward is not reserved. It already has its limit, and clients may use its
	// identifier once it is deleted.
	if spec.Work == nil && o.Node == "" {
		return q, q.aside.Reserve(asideBytes)
	}
	return q, errors.Join(q.session.Reserve(q.status.MaxQueued), q.aside.Reserve(asideBytes))
}

// Apply starts, restarts and stops workers so that exactly the given forwards run. Their names must be unique, and a
// forward keeps its queue as long as it keeps its name. A forward that is missing from specs stops collecting, but
// keeps its messages until Delete.
//
// All forwards collect messages before any new worker starts, because a worker may publish. In a cluster, Apply waits
// up to setUpTime for that.
func (s *Set) Apply(specs []Spec) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	specs = slices.Clone(specs)
	for _, old := range s.removed(specs) {
		specs = append(specs, Spec{Name: old.Name, Kind: old.Kind, SessionID: old.SessionID, EachNode: old.EachNode})
	}
	var faults []error
	var prepared []*runner
	for _, spec := range specs {
		s.mu.Lock()
		old := s.all[spec.Name]
		s.mu.Unlock()
		running := old != nil && old.stop != nil
		if running && (old.spec.Work == nil) == (spec.Work == nil) && reflect.DeepEqual(old.spec.Settings, spec.Settings) {
			continue
		}
		ran := false
		if old != nil {
			ran = old.spec.Work != nil && old.Status().State != Elsewhere
			old.halt()
		}
		r, err := s.prepare(spec, old, ran)
		if r != nil {
			prepared = append(prepared, r)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("forward %s: %w", spec.Name, err))
		}
	}
	s.startPrepared(prepared)
	return errors.Join(faults...)
}

// startPrepared starts the goroutines of the given forwards once all of them collect. The caller holds s.changing.
func (s *Set) startPrepared(prepared []*runner) {
	ctx, cancel := context.WithTimeout(s.life, setUpTime)
	defer cancel()
	for _, r := range prepared {
		if r.spec.Work != nil && s.o.Node != "" {
			r.awaitCollecting(ctx)
		}
	}
	for _, r := range prepared {
		task := r.Run
		if r.spec.Work == nil {
			task = r.retireWhenLeft
		}
		r.stop = background.Start(s.life, task)
	}
}

// removed returns the forwards that exist in the Set or as sessions of the broker, but are missing from specs.
func (s *Set) removed(specs []Spec) (gone []Spec) {
	for _, r := range s.runners() {
		gone = append(gone, r.spec)
	}
	for _, id := range s.o.Broker.Forwards() {
		x := Spec{Name: strings.TrimPrefix(id, broker.ForwardPrefix)}
		if x.Name == id {
			x = Spec{Name: strings.TrimPrefix(id, "$"), SessionID: id}
		}
		name, node, ofNode := strings.Cut(x.Name, "@")
		eachNode := s.o.Node != "" && slices.ContainsFunc(specs, func(y Spec) bool { return y.Name == name && y.EachNode })
		switch {
		case ofNode && node == s.o.Node:
			x.Name = name
			x.EachNode = true
		case ofNode && eachNode: // the session belongs to another node
			continue
		case eachNode: // from the time before the cluster
			x.Name = name + "@"
			x.SessionID = id
		}
		if !strings.HasSuffix(id, asideSuffix) && !slices.ContainsFunc(gone, func(y Spec) bool { return y.Name == x.Name }) {
			gone = append(gone, x)
		}
	}
	return slices.DeleteFunc(gone, func(x Spec) bool {
		return slices.ContainsFunc(specs, func(y Spec) bool { return y.Name == x.Name })
	})
}

// prepare sets up the session of a forward, and returns its runner, which is not started. It returns the runner despite
// an error if the runner can try again. The parameter old is the runner being replaced, or nil. The parameter ran says
// whether that runner was active on this node. The caller holds s.changing.
func (s *Set) prepare(spec Spec, old *runner, ran bool) (*runner, error) {
	q, err := s.o.open(spec)
	if err != nil {
		return nil, err
	}
	if old != nil { // counters never go back
		q.edited = time.Now()
		old.update(func(was *Status) {
			q.status.Forwarded = was.Forwarded
			q.status.Received = was.Received
			q.status.Retries = was.Retries
			maps.Copy(q.status.Drops, was.Drops)
			q.status.DroppedAt = was.DroppedAt
			q.status.RejectedAt = was.RejectedAt
			q.status.UnsetClocks = was.UnsetClocks
		})
	}
	ctx, cancel := context.WithTimeout(s.life, editTime)
	defer cancel()
	r := &runner{Queue: q}
	if spec.Work == nil {
		q.enter(Removed)
		if old != nil && old.spec.Stored {
			q.Log.Info("stored forward is removed", "queued", q.Status().Backlog)
		} else {
			q.Log.Warn("forward is not in the configuration; its messages stay", "queued", q.Status().Backlog,
				"hint", "configure it again, or run `myelin ctl forward prune "+spec.Name+"`")
		}
		if (ran || s.o.Node == "") && q.collects() {
			err = q.retire(ctx)
		}
	} else {
		q.Log.Info("forward starts", "kind", spec.Kind, "destination", spec.Destination)
		err = q.edit(func() error { return q.take(ctx) })
		if s.o.Node != "" {
			err = nil // run tries again
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[spec.Name] = r
	return r, err
}

// The errors of commands.
var (
	ErrNotFound = errors.New("no such forward")
	// ErrRefused is wrapped by the errors for commands that a forward's state does not allow, except for
	// store.ErrElsewhere.
	ErrRefused = errors.New("not possible")

	errRemoved = fmt.Errorf("%w: this forward is not in the configuration", ErrRefused)
	errHolds   = fmt.Errorf("%w: the history never rejects messages, so none can block its queue", ErrRefused)
	errEmpty   = fmt.Errorf("%w: the queue is empty", ErrRefused)
)

// Statuses describes all forwards, sorted by name. It omits forwards that another node has deleted.
func (s *Set) Statuses() (all []Status) {
	for _, r := range s.runners() {
		status := r.Status()
		if _, exists := s.o.Broker.Session(r.id); exists || status.State != Removed || status.Rejected > 0 {
			all = append(all, status)
		}
	}
	return all
}

// Queue returns the queue of a forward, for its status and its rejected messages.
func (s *Set) Queue(name string) (*Queue, error) {
	r, err := s.find(name)
	if err != nil {
		return nil, err
	}
	return r.Queue, nil
}

func (s *Set) find(name string) (*runner, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.all[name]; r != nil {
		return r, nil
	}
	return nil, fmt.Errorf("%s: %w", fault.Quote(name), ErrNotFound)
}

// interrupt stops a forward's worker, calls change, and starts the worker again. In a cluster it returns
// store.ErrElsewhere unless this node has the forward.
func (s *Set) interrupt(name string, change func(*Queue) error) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	r, err := s.find(name)
	if err != nil {
		return err
	}
	if r.spec.Work == nil {
		return errRemoved
	}
	r.halt()
	err = change(r.Queue)
	r.stop = background.Start(s.life, r.Run)
	return err
}

// Pause pauses or resumes a forward's worker. A paused forward still collects messages, and stays paused after a
// restart.
func (s *Set) Pause(ctx context.Context, name string, paused bool) error {
	return s.interrupt(name, func(q *Queue) error {
		err := q.edit(func() error { return q.store(ctx, q.Notes(), paused) })
		if state := map[bool]State{true: Paused, false: Starting}[paused]; err == nil {
			q.enter(state)
		}
		return err
	})
}

// Skip sets the first message of a forward aside, as if it were rejected, and returns it. If id is not empty,
// it must be the QueuedID of that message.
func (s *Set) Skip(ctx context.Context, name, id string) (skipped Rejected, err error) {
	err = s.interrupt(name, func(q *Queue) error { return q.skip(ctx, id, &skipped) })
	return skipped, err
}

// Delete deletes the messages of a forward that the configuration no longer has.
func (s *Set) Delete(name string) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	r, err := s.find(name)
	if err != nil {
		return err
	}
	if r.spec.Work != nil {
		return fault.WithHint(fmt.Errorf("%w: this forward is still in the configuration", ErrRefused),
			"remove it from the file and reload, or run `myelin ctl forward remove` for a stored one")
	}
	if err := r.Delete(); errors.Is(err, broker.ErrConnected) {
		return fault.WithHint(fmt.Errorf("%w: another node runs this forward", ErrRefused), "remove it from the configuration of each node")
	} else if err != nil {
		return err
	}
	r.halt()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, name)
	return nil
}

// Preview is what a forward would do with a message.
type Preview struct {
	Name, Kind string
	Sends      string // "": nothing
	Err        error
}

// Preview says what each forward whose filters match would send for a message. Nothing is sent.
func (s *Set) Preview(m *Message) (all []Preview) {
	for _, r := range s.runners() {
		if r.spec.Matches(m.Topic) {
			all = append(all, r.spec.Describe(m))
		}
	}
	return all
}

// Matches reports whether one of the filters matches a topic.
func (s *Spec) Matches(name string) bool {
	return slices.ContainsFunc(s.Filters, func(f store.ForwardFilter) bool { return topic.Match(f.Filter, name) })
}

// Describe says what the forward would send for a message that it matches.
func (s *Spec) Describe(m *Message) Preview {
	p := Preview{Name: s.Name, Kind: s.Kind, Sends: "the message as it is"}
	if s.Preview != nil {
		p.Sends, p.Err = s.Preview(m)
	}
	return p
}
