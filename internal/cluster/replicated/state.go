package replicated

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Times of the state are milliseconds of the cluster's own clock; see DESIGN.md.
const (
	// firstTime is the time at which a new cluster starts. It is far above zero, so that imported sessions can have
	// earlier times.
	firstTime = 1 << 42
	// lease is how long a node may be silent before its clients count as disconnected.
	lease = 10_000
	// forwardLease is how long a node may be silent before another one can take its forwards.
	forwardLease = 3000
	// maxUptimeStep is the longest gap between two blocks that counts in full against the nodes' leases. Any longer gap
	// is attributed to an outage of the log, not to the nodes.
	maxUptimeStep = 1500
)

// state is the replicated state machine, on which all nodes agree. It depends only on the blocks of the log: nothing
// that it stores may depend on the order of a map or a route.Table, on a clock, or on the node that it is on.
//
// Only the goroutine that applies blocks changes the replicated fields, with Engine.mu held. Other goroutines need that
// lock to read them.
type state struct {
	logID    string
	format   uint8
	position uint64 // of the last block
	now      int64
	uptime   int64  // like now, without the time in which the log stood still
	resumed  int64  // when the last outage ended, from format 9 on
	paused   int64  // from format 11 on; see pauseGrace
	serial   uint64 // the last number given to a session, a connection or a message
	rules    store.Rules
	stage    stage   // from format 5 on
	nodes    []*node // ordered by name

	sessions map[string]*session
	groups   map[string]*group // by filter, with $share
	retained map[string]*message
	wills    dueWills
	// unsettled are the groups whose absent members may have messages that a connected one can take.
	unsettled map[string]*group
	steps     // from format 7 on
	outcomes  // from format 15 on
	bounds    bounds

	// Indexes.
	byNumber      []*session // some have ended
	byEpoch       map[uint64]*session
	withDollar    map[*session]bool // sessions whose identifiers begin with $, which includes all forwards
	deadlines     ranking
	largest       ranking
	subscribers   *route.Table[*subscriber]
	listeners     *route.Table[*listener]
	theLog        node    // listens to the filters of patient forwards, whose QoS 0 messages take the log
	noSession     session // has ended; see leaveLongList
	matches       *route.Cache[*subscriber]
	retainedIndex store.RetainedMessages
	stored        int64 // messages
	queued        int64
	queuedBytes   int64
	historyQueued int64 // the part of queued that the histories have
	historyBytes  int64
	excess        sess.Amount   // of all queues
	earliest      sess.Earliest // of all queues

	// The rest differs from node to node.
	self        string
	offset      int64             // the cluster's time minus the broker's
	writer      *node             // of the block that is being applied
	wall        int64             // of that block
	work        int               // of that block so far; see blockWork
	step        int               // see grantBudget
	limit       int               // see hasBudget
	interrupted bool              // the block ran out of budget while trimming the queues or settling a group
	offered     int               // the size of the message that all queues together need room for
	trimmable   int               // see trim
	sparse      map[*session]bool // see compact
	dying       *session          // whose will is being published, before the record of its disconnection
	targets     []target
	matching    []route.Sub[*subscriber] // see subscriptionsFor
	scratch     oneQueue
	topics      *topics
	options     optionSets
	unsaved     unsaved
	effects     effects

	cached       []*message // saved and still in memory, oldest first
	cachedBytes  int64
	fetchedBytes int64 // of all handles
	copies       store.Copies
}

// node is a member of the cluster.
type node struct {
	name        string
	incarnation uint64
	former      uint64 // the incarnation before, whose hello may arrive again
	lastBlock   uint64
	heard       int64 // state.uptime at its last block
	missed      int64 // the time since then in which the log stood still, from format 5 on
	saved       uint64
	up          bool
	wants       *store.Rules        // nil until it has asked
	capacity    *capacity           // nil until it has announced one
	releaseUpTo uint64              // its connections up to this epoch have ended, and later blocks release them; 0: none is left
	parts       map[uint64][][]byte // of its unfinished large records, by their numbers

	released uint64 // releaseSome continues at this session number; it is not stored
	listener listener
	filters  map[string]int // counts the subscriptions of its clients
}

// effects are what this node has to do because of a block.
type effects struct {
	arrivals  []store.Arrival
	direct    []store.Direct // of all arrivals
	unchecked []unchecked
	ready     []*handle
	evicted   []*handle
	released  []string // client identifiers
	drops     []drop
	settled   map[*handle]uint64 // see state_drops.go
	expired   int
	failed    []string // nodes
	changes   []loggedChange
	audit     bool
	outcomes  bool     // there are new ones to publish
	relayed   progress // what has to be delivered first
	begun     uint64   // a new stream of relayed messages
}

type drop struct {
	clientID string
	msg      *packet.Publish
	stored   *message // if msg is nil; nil if the message is not known
	why      store.Reason
}

func newState(logID, self string, memory budget.Memory) *state {
	st := &state{
		logID: logID, format: format1, self: self, now: firstTime,
		sessions: map[string]*session{}, groups: map[string]*group{}, retained: map[string]*message{}, byEpoch: map[uint64]*session{},
		withDollar:  map[*session]bool{},
		deadlines:   ranking{rankOf: func(s *session) *rank { return &s.deadline }},
		largest:     ranking{rankOf: func(s *session) *rank { return &s.size }},
		subscribers: route.NewTable[*subscriber](), listeners: route.NewTable[*listener](), unsaved: newUnsaved(),
	}
	st.noSession.ended = true
	st.ledger = st.newLedger()
	st.bounds = bounds{stepWork, smallStep, broadcastFrom, shortQueue, leastExpired}
	st.topics = &topics{seed: maphash.MakeSeed()}
	st.theLog = node{name: "\x00", filters: map[string]int{}}
	st.matches = route.NewCache(st.subscribers, int(memory.Share(route.CacheSlots)))
	return st
}

func (st *state) nextSerial() uint64 {
	st.serial++
	return st.serial
}

// applyBlock applies the records of a block, and calls result after each record. If the block is not the next in its
// node's sequence, applyBlock ignores it and returns false. So a node can resend its blocks, and each takes effect once
// and in order.
func (st *state) applyBlock(position uint64, h header, records []byte, result func(i int, r *record, err error)) bool {
	st.position = position
	n := st.node(h.node)
	switch {
	case h.number == 1 && (n == nil || (n.incarnation != h.incarnation && n.former != h.incarnation)):
		if n == nil {
			n = st.addNode(h.node)
		}
		n.former = n.incarnation
		n.incarnation = h.incarnation
		st.dropAllParts(n)
	case n == nil || n.incarnation != h.incarnation:
		return false
	case h.number != n.lastBlock+1:
		if n.lastBlock == 1 { // it is still catching up, and needs the log
			n.heard = st.uptime
		}
		return false
	}
	if h.format > st.format {
		st.upgrade(h.format)
	}
	newMinute := h.time/sweepPeriod > st.now/sweepPeriod
	st.step = st.bounds.smallStep
	st.interrupted = false
	if h.time/stepPeriod > st.now/stepPeriod {
		st.step = st.bounds.stepWork
	}
	if h.time > st.now {
		st.advance(h.time)
	}
	if h.number == 1 {
		st.restartGraceInFormat9()
	}
	if h.number > 1 && n.releaseUpTo == 0 { // until then its former clients need it
		n.missed = 0
	}
	n.lastBlock = h.number
	n.heard = st.uptime
	n.saved = h.saved
	n.up = true
	st.writer = n
	st.wall = h.wall
	st.work = 0
	st.grantDueBudget(h)
	st.expire()
	if newMinute {
		st.beginSweep()
	}
	if st.worksInSteps() {
		st.takeSteps()
		st.grantDueBudget(h)
	}
	all := reader(records)
	one := reader(nil)
	r := new(record)
	for i := 0; len(all.b) > 0; i++ {
		one.b = all.bytes(nil)
		one.err = nil
		*r = record{}
		one.record(r)
		err := one.finish()
		if err == nil && r.kind == kindLastPart {
			err = st.assemble(r)
		}
		if err == nil {
			err = st.apply(r)
		}
		result(i, r, err)
	}
	st.settleGroups()
	st.compact()
	st.closeRows()
	return true
}

// needsSession reports whether r is valid only as long as the connection that wrote it still owns its session. r.epoch
// identifies that connection.
func (r *record) needsSession() bool {
	if r.epoch != 0 || r.kind == kindImportLastID || r.kind == kindOnline || r.kind == kindReplace || r.kind == kindSettleDrops {
		return true
	}
	return r.kind >= kindDetach && r.kind < kindForbid
}

func (st *state) apply(r *record) error {
	s := st.byEpoch[r.epoch]
	if s == nil && r.needsSession() {
		if r.kind == kindPublish && r.msg.QoS() == 0 { // the client resends QoS 1 and 2 messages
			st.reportDrop(nil, r.msg, store.SessionEnded)
		}
		return store.ErrSessionLost
	}
	if st.refuses(r.kind) || (r.tracking != nil && !st.tracksMessages()) {
		return store.ErrDamaged
	}
	switch r.kind {
	case kindImposeRules:
		st.releaseAll(st.writer)
		st.imposeRules(r.rules)
	case kindAskRules:
		st.askRules(r.rules)
	case kindOpen:
		st.stage = open
	case kindCapacity:
		st.writer.capacity = r.capacity
	case kindGoodbye:
		st.releaseAll(st.writer)
		st.writer.up = false
	case kindRemoveNode:
		if n := st.node(r.name); n != nil && n != st.writer {
			return st.removeNode(n)
		}
	case kindPart:
		st.keepPart(r)
	case kindLastPart: // within a large record
		return store.ErrDamaged
	case kindAudit:
		st.effects.audit = true
	case kindChange: // the engine applies it, see catalog
	case kindRelayed:
		if r.name == st.self {
			st.effects.relayed = r.relayed
			if r.relayed.messages == 0 {
				st.effects.begun = r.relayed.stream
			}
		}
	case kindClaim:
		return st.claim(r.claim, r.mode, r.serial)
	case kindEndSession:
		return st.endAbsent(r.name)
	case kindPublish:
		return st.publish(r, s, store.Inbound{Outcome: r.isOutcome}.Kind(r.msg))
	case kindForbid:
		if s := st.sessions[r.name]; s != nil && s.node == nil && slices.Contains(r.forbidden, s.number) {
			st.settleDrop(s, r.serial, false)
			st.withdraw(s, r.serial, true)
		}
	case kindExpireSession:
		st.applyExpiry(r)
	case kindSettleWill:
		st.settleWill(r)
	case kindAmend:
		return st.amend(r.amendment)
	case kindSetQuotas:
		st.setQuotas(*r.quotas)
	case kindQueueSys:
		st.queueSys(r)
	case kindReplace:
		return st.replace(s, r)
	case kindExpireRetained:
		if m := st.retained[r.name]; m != nil && m.serial == r.serial {
			st.reportDrop(nil, m.publish, store.Expired)
			st.removeRetained(r.name)
		}
	case kindDeleteRetained:
		st.deleteRetained(r.filters)
	case kindWithdraw:
		st.withdrawEntries(r)
	case kindUnretain:
		return st.unretainIfCurrent(r.name, r.serial)
	case kindAddDirect, kindSettleDirect:
		st.applyDirect(r)
	case kindMarkPublished:
		st.work += rowWork * len(r.rows.Rows)
		st.ledger.MarkPublished(r.rows.Rows)
	case kindPrune:
		st.prune(*r.rows)
	case kindHurry:
		st.hurryRound()
	case kindImportOutcomes, kindEndImport:
		st.importOutcomes(r)
	case kindImportRetained:
		st.importRetained(r)
	case kindOnline:
		st.sayOnline(s)
	default:
		st.applyToSession(s, r)
	}
	return nil
}

func (st *state) applyToSession(s *session, r *record) {
	st.unsaved.session(s)
	switch r.kind {
	case kindDetach:
		s.expiry = r.expiry
		if !r.armed {
			s.will = nil
		}
		st.release(s, st.now-r.age, store.Departure{Reason: cmp.Or(r.name, store.ConnectionLost), Traffic: r.traffic})
	case kindPublishWill:
		s.will = nil
		st.dying = s
		_ = st.publish(&record{msg: r.msg, forbidden: r.forbidden, willOf: s}, nil, st.irreplaceable()) // it cannot be refused
		st.dying = nil
	case kindIdentify:
		s.connection = r.connection
		s.reader = nil
	case kindHandOn:
		st.withdraw(s, r.serial, len(r.forbidden) > 0)
	case kindDropWill:
		s.will = nil
	case kindSubscribe:
		for _, sub := range r.subs {
			st.subscribe(s, sub)
		}
	case kindUnsubscribe:
		for _, filter := range r.filters {
			st.unsubscribe(s, filter)
		}
	case kindQueueRetained:
		if m := st.retained[r.name]; m != nil {
			r.options.qos = min(r.options.qos, m.qos)
			st.openCopy(s, m)
			st.enqueueAll(m, []target{{s, r.options}}, sess.Unanswered)
		}
	case kindImportMessage:
		m := st.newMessage(r.msg, st.now-r.age)
		st.push(s, m, r.options)
		st.rejoinRow(s, m)
	case kindSent:
		st.sent(s, r.serial, r.id, r.rank, r.options.qos)
	case kindPubrec:
		st.settleDrop(s, r.serial, true)
		if f, ok := s.inflight[r.serial]; ok {
			st.closeAnswered(s, f.message, r)
			st.unreference(f.message)
			s.inflight[r.serial] = flight{id: f.id, rank: f.rank}
		}
	case kindAck:
		st.settleDrop(s, r.serial, true)
		m := st.take(s, r.serial).message
		s.acknowledged(m)
		st.closeAnswered(s, m, r)
		st.unreference(m)
	case kindSettleDrops:
		s.unsettledDrops -= uint32(min(r.serial, uint64(s.unsettledDrops)))
	case kindPubrel:
		delete(s.inbound, r.id)
	case kindImportLastID:
		if s.queue.end() == 0 {
			s.queue.first = uint64(r.id)
		}
	case kindImportInbound:
		put(&s.inbound, r.id, struct{}{})
	}
}

// put sets (*m)[k] to v, and first allocates the map if it is nil.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	if len(m) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(m))
}

// node returns the node with the given name, or nil.
func (st *state) node(name string) *node {
	for _, n := range st.nodes {
		if n.name == name {
			return n
		}
	}
	return nil
}

func (st *state) addNode(name string) *node {
	n := &node{name: name, listener: listener{node: name}, filters: map[string]int{}}
	st.nodes = append(st.nodes, n)
	slices.SortFunc(st.nodes, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	return n
}

// removeNode removes a node from the state. If the current block cannot release all of the node's sessions, it returns
// errReleasing, and the record has to be repeated.
func (st *state) removeNode(n *node) error {
	if n.releaseUpTo == 0 || !st.worksInSteps() {
		st.releaseAll(n)
	}
	for n.releaseUpTo > 0 {
		if st.worksInSteps() {
			return errReleasing
		}
		st.work = 0
		st.releaseSome(n)
	}
	st.dropAllParts(n)
	st.nodes = slices.DeleteFunc(st.nodes, func(x *node) bool { return x == n })
	st.agreeOnRules()
	return nil
}

// expire does what is due: it disconnects the clients of silent nodes, publishes delayed wills, and ends sessions.
func (st *state) expire() {
	for _, n := range st.nodes {
		if n.up && st.uptime-n.heard > lease {
			n.up = false
			st.effects.failed = append(st.effects.failed, n.name)
			st.releaseAll(n)
		} else {
			st.releaseSome(n)
		}
	}
	for s := st.deadlines.first(); s != nil && s.deadline.key <= st.now && st.hasBudget(); s = st.deadlines.first() {
		st.work += sessionWork
		st.settle(s)
	}
}

// reportDrop reports a dropped message on exactly one node: the node that s is connected to, or else the writer of the
// current block. s may be nil.
func (st *state) reportDrop(s *session, m *packet.Publish, why store.Reason) {
	st.report(s, drop{msg: m, why: why})
}

// reportLoss reports, on exactly one node, that a stored message was dropped for s. The payload need not be in memory.
func (st *state) reportLoss(s *session, m *message, why store.Reason) {
	st.report(s, drop{msg: m.publish, stored: m, why: why})
}

func (st *state) report(s *session, d drop) {
	n := st.writer
	if s != nil {
		d.clientID = s.clientID
		n = cmp.Or(s.node, n)
	}
	if n.name == st.self {
		st.effects.drops = append(st.effects.drops, d)
	}
}
