package replicated

import (
	"cmp"
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// handoverTime is how long, in milliseconds, a node has to release a session that another node wants. In that time the
// node records the last acknowledgements, the packet identifiers in flight, and whether the client sent a DISCONNECT.
const handoverTime = 1000

// sameMoment is the time, in milliseconds, within which two connections of one client count as simultaneous. A claim
// may evict a connection that began up to this long after the claim itself.
//
// If the connection began even later, the claim is outdated: its node was cut off or paused, and the client has since
// connected elsewhere. This check is needed because that node may not have seen the client hang up.
const sameMoment = 250

// claim is a call of Engine.Claim in progress.
//
// A client may give up on a CONNECT and connect again. The abandoned claim must not take the session from the new
// connection. Therefore a claim evicts only connections that this node knew of before the claiming client hung up.
type claim struct {
	e        *Engine
	request  store.ClaimRequest
	sink     store.ClusterSink
	began    int64  // the cluster's time of the CONNECT
	outdated bool   // a younger connection has the session
	seen     uint64 // see state.claim
	replaces uint64 // see record
	deadline int64  // of the handover
	owner    string // the node that has the session
	parts    int    // see state.heldParts, at the last look

	handle *handle
	state  *store.State
	unread []fetched // messages in flight that state lacks
	will   *dueWill  // of an earlier connection; it goes first
}

// Claim implements store.Engine. s must be a store.ClusterSink. A node has one Claim for each client at a time.
func (e *Engine) Claim(r store.ClaimRequest, s store.Sink) {
	if err := e.Available(); err != nil {
		s.Claimed(nil, nil, err)
		return
	}
	began := min(e.now(), e.confirmedAt.Load()+heartbeatPeriod) + e.offset.Load() // a paused node reads a CONNECT late
	e.mu.Lock()
	st := e.state.Load()
	c := &claim{e: e, request: r, sink: s.(store.ClusterSink), began: began, seen: st.serial}
	existing := st.sessions[r.ClientID]
	elsewhere := existing != nil && existing.node != nil && existing.node.name != st.self
	if existing != nil {
		c.replaces = existing.epoch
	}
	taken := elsewhere && st.runsElsewhere(existing, st.self)
	e.mu.Unlock()
	if taken { // this saves a record
		s.Claimed(nil, nil, store.ErrElsewhere)
		return
	}
	if elsewhere && c.sink.HungUp() {
		s.Claimed(nil, nil, errOvertaken)
		return
	}
	c.propose(claimPolitely)
}

func (c *claim) propose(mode claimMode) {
	c.e.adaptToFormat(&c.request.Connection)
	c.e.propose(record{kind: kindClaim, claim: &c.request, mode: mode, serial: c.seen, replaces: c.replaces}, c, 0)
}

// applied handles the result of the claim's record. It is called with the engine's lock held, before the next record
// changes the state.
func (c *claim) applied(st *state, err error) {
	s := st.sessions[c.request.ClientID]
	switch err {
	case errOvertaken:
		c.seen = st.serial
		c.deadline = 0
		c.outdated = s.since > c.began+sameMoment
	case store.ErrConnected:
		c.deadline = cmp.Or(c.deadline, c.e.now()+handoverTime)
		c.owner = s.node.name
		c.parts = st.heldParts(c.owner)
		put(&c.e.handovers, s.clientID, c)
	case nil:
		c.handle = &handle{e: c.e, state: st, session: s, epoch: s.epoch, sink: c.sink, expiry: s.expiry}
		if s.queue.messages > 0 {
			c.handle.tail.Store(s.queue.end())
		}
		s.handle = c.handle
		if c.e.recovered { // an import cannot wait for the broker
			c.will = st.wills.byClient[s.clientID]
		}
		if s.epoch != s.number {
			c.state, c.unread = c.handle.resume()
		}
	}
}

// Done implements store.Completer.
func (c *claim) Done(_ uint64, err error) {
	switch {
	case err == store.ErrConnected: // it is proposed again after the handover
	case err == errOvertaken && !c.outdated && !c.sink.HungUp():
		c.propose(claimPolitely)
	case err == nil && c.will != nil:
		c.awaitWill()
	case err == nil && len(c.unread) > 0:
		c.e.reads.add(c.readInflight)
	case err == nil:
		c.sink.Claimed(c.handle, c.state, nil)
	default:
		c.sink.Claimed(nil, nil, err)
	}
}

// readInflight reads the session's in-flight messages from the disk, and then completes the claim.
func (c *claim) readInflight() {
	wanted := len(c.unread)
	got := c.e.fetch(c.handle.state, c.unread)
	if len(got) < wanted { // only another connection can have removed one
		c.sink.Claimed(nil, nil, errOvertaken)
		return
	}
	for i := range c.state.Out {
		o := &c.state.Out[i]
		if at, found := slices.BinarySearchFunc(got, fetched{entry: o.LSN}, byEntry); found {
			o.Delivery.Msg = got[at].publish
		}
	}
	c.sink.Claimed(c.handle, c.state, nil)
}

// Disown implements store.Cluster. To discard the session's will message, it claims the session as if a client had
// connected without a will, and then detaches at once.
func (e *Engine) Disown(clientID, userID string, end bool) error {
	if err := e.Available(); err != nil {
		return err
	}
	e.mu.Lock()
	st := e.state.Load()
	s := st.sessions[clientID]
	switch {
	case s == nil || s.connection.UserID != userID || (s.will == nil && !end):
		e.mu.Unlock()
		return nil
	case s.node != nil:
		e.mu.Unlock()
		return store.ErrConnected
	}
	r := store.ClaimRequest{ClientID: clientID, Expiry: s.expiry, Connection: s.connection}
	since := s.since
	if end {
		r.Expiry = 0
	}
	sink := newBlockingSink()
	c := &claim{e: e, request: r, sink: leavingSink{sink, e, r.Expiry, since}, seen: st.serial}
	e.mu.Unlock()
	c.propose(claimPolitely)
	ctx, cancel := context.WithTimeout(e.life, callTime)
	defer cancel()
	return e.await(ctx, sink.claimed)
}

// leavingSink detaches from a session as soon as the claim succeeds, and restores the time at which the session's
// client disconnected.
type leavingSink struct {
	store.ClusterSink
	e      *Engine
	expiry uint32
	since  int64
}

// HungUp keeps the claim from evicting a client that has connected meanwhile.
func (leavingSink) HungUp() bool { return true }

func (k leavingSink) Claimed(s store.Session, st *store.State, err error) {
	if err != nil {
		k.ClusterSink.Claimed(s, st, err)
		return
	}
	detach := record{kind: kindDetach, epoch: s.(*handle).epoch, expiry: k.expiry, age: max(0, k.e.now()+k.e.offset.Load()-k.since)}
	k.e.propose(detach, completion(func(err error) { k.ClusterSink.Claimed(s, st, err) }), 0)
}

// overdueHandovers removes and returns the claims that should stop waiting for another node to release their session.
// Either the wait has timed out, or that node is gone.
func (e *Engine) overdueHandovers() (overdue []*claim) {
	e.mu.Lock()
	waiting := len(e.handovers)
	e.mu.Unlock()
	if waiting == 0 {
		return nil
	}
	peers := e.net.Peers()
	now := e.now()
	e.mu.Lock()
	defer e.mu.Unlock()
	for id, c := range e.handovers {
		if parts := e.state.Load().heldParts(c.owner); parts != c.parts { // the release may be behind a large message
			c.parts = parts
			c.deadline = now + handoverTime
		}
		if now >= c.deadline || !slices.Contains(peers, c.owner) {
			delete(e.handovers, id)
			overdue = append(overdue, c)
		}
	}
	return overdue
}

// resume returns the state that the broker needs to continue the session. unread lists the in-flight messages that
// still have to be read from the disk. The caller holds the engine's lock.
func (h *handle) resume() (_ *store.State, unread []fetched) {
	s := h.session
	x := &store.State{Inbound: sortedKeys(s.inbound), Queued: s.queue.messages, Subs: s.subscriptions(), Out: s.outbounds()}
	for _, filter := range sortedKeys(s.suspended) {
		x.Subs = append(x.Subs, s.suspended[filter])
	}
	for i := range x.Out {
		o := &x.Out[i]
		if f := s.inflight[o.LSN]; f.message != nil {
			o.Delivery = f.delivery(o.LSN, f.message.publish)
			if f.message.publish == nil {
				unread = append(unread, fetched{entry: o.LSN, of: f.message})
			}
			put(&h.awaitPubrec, f.id, o.LSN)
			if h.state.isTracked(f.message) {
				h.hasTracked.Store(true)
			}
		}
	}
	return x, unread
}

func (s *session) subscriptions() (subs []store.Sub) {
	for _, filter := range slices.Sorted(s.subs.filters()) {
		subs = append(subs, s.subs.get(filter))
	}
	return subs
}
