package replicated

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

const neverExpires = sess.NeverExpires

var (
	errSessionExists = errors.New("the session exists")
	errOvertaken     = errors.New("another connection has taken the session meanwhile")
	errReleasing     = errors.New("the node still has sessions")
)

// session is the state of one client identifier.
type session struct {
	number   uint64
	clientID string
	user     string
	expiry   uint32
	claimed  uint64 // the epoch of its latest connection
	since    int64  // when its connection began or ended
	will     *store.Will
	subs     subSet
	inbound  map[uint16]struct{} // QoS 2 packet identifiers received in a PUBLISH, but not yet in a PUBREL
	queue    queue
	quota    *sess.Quota       // nil: it has none
	inflight map[uint64]flight // by the serial that they had in the queue
	// resendBelow is where the queue ended when a connection was last lost without a record from its node. The client
	// may already have received the messages below this serial.
	resendBelow uint64
	caughtUp    uint64 // the broadcasts up to this serial are not for it any more

	// These are zero while the client is absent. Each connection has a new epoch, and records with an older one have no
	// effect. So a node that was paused or cut off cannot change a session that it has lost. The first epoch of a
	// session is its number.
	epoch uint64
	node  *node

	connection store.Connection // the last one; zero if it is not known

	suspended map[string]store.Sub // by filter; subs does not have these

	ended          bool
	unsettledDrops uint32 // see state_drops.go
	deadline, size rank
	subscriber     *subscriber   // see leaveLongList
	former         *formerGroups // nil unless it has ended, and steps discard its queue

	// The rest differs from node to node.
	handle  *handle       // nil unless the client is connected to this process
	reader  *store.Reader // nil until it is needed
	changes *sessionChanges
	taken   uint32 // see store.Fill
}

func (s *session) isForward() bool { return s.connection.MaxQueued > 0 }

// runsElsewhere reports whether s is a forward that is running on a live node other than the named node.
func (st *state) runsElsewhere(s *session, than string) bool {
	return s.isForward() && s.node != nil && s.node.name != than && st.uptime-s.node.heard <= forwardLease
}

func byNumber(s *session, number uint64) int { return cmp.Compare(s.number, number) }

// isIn reports whether the session's number is in the sorted list numbers.
func (s *session) isIn(numbers []uint64) bool {
	_, found := slices.BinarySearch(numbers, s.number)
	return found
}

// isGone reports whether the session has ended, and nothing is left of it.
func (s *session) isGone() bool { return s.ended && len(s.queue.entries) == 0 }

func (st *state) addSession(s *session) {
	s.subscriber = &subscriber{session: s, away: s.awaitsBroadcasts()}
	if !s.ended {
		st.sessions[s.clientID] = s
		if strings.HasPrefix(s.clientID, "$") {
			st.withDollar[s] = true
		}
	}
	if len(st.byNumber) > 2*(len(st.sessions)+len(st.ending)) {
		st.byNumber = slices.DeleteFunc(st.byNumber, (*session).isGone)
	}
	st.byNumber = append(st.byNumber, s)
}

// claim gives a session to a new connection on the node that wrote the current block. [MQTT-3.1.4-3]
//
// The parameter seen is the value that state.serial had on that node when it made the claim. If another connection has
// claimed the session since then, the result is errOvertaken.
func (st *state) claim(r *store.ClaimRequest, mode claimMode, seen uint64) error {
	if s := st.sessions[r.ClientID]; s != nil && st.defersDeadlines() { // a block may have had no time for it
		if s.overdue() {
			st.releaseLost(s)
		} else if s.node == nil {
			st.settle(s)
		}
	}
	s := st.sessions[r.ClientID]
	switch {
	case s == nil:
	case mode == claimIfNew:
		return errSessionExists
	case r.CheckUser && s.user != "" && s.user != r.User:
		return store.ErrOtherUser
	case st.runsElsewhere(s, st.writer.name):
		return store.ErrElsewhere
	case s.claimed > seen:
		return errOvertaken
	case s.node != nil:
		if s.handle != nil {
			st.effects.evicted = append(st.effects.evicted, s.handle)
		}
		if mode == claimPolitely && !s.isForward() {
			return store.ErrConnected
		}
		st.markPossiblySent(s)
		st.release(s, st.lostAt(s), store.Departure{Reason: store.TakenOver})
	}
	if s != nil && !s.ended && r.Clean { // [MQTT-3.1.2-4]
		st.end(s)
	}
	if s != nil && !s.ended {
		st.catchUp(s)
	}
	epoch := st.nextSerial()
	if s == nil || s.ended {
		s = &session{number: epoch, clientID: r.ClientID}
		st.addSession(s)
	}
	s.user = cmp.Or(r.User, s.user)
	s.expiry = r.Expiry
	s.since = st.now
	s.will = r.Will // [MQTT-3.1.3-9]
	// The claiming node may not know the latest notes.
	notes := cmp.Or(s.connection.Notes, r.Connection.Notes)
	s.epoch = epoch
	s.claimed = epoch
	s.node = st.writer
	s.connection = r.Connection
	s.reader = nil
	s.connection.Notes = notes
	s.subscriber.away = false
	s.queue.lowest = amount{s.queue.messages, s.queue.bytes}
	st.byEpoch[epoch] = s
	st.deadlines.set(s, 0)
	for filter := range s.subs.filters() {
		st.listen(s.node, filter, +1)
		if g := st.groups[filter]; g != nil {
			st.unsettle(g)
		}
	}
	st.unsaved.session(s)
	return nil
}

// release records that the connection of a session has ended.
func (st *state) release(s *session, at int64, d store.Departure) {
	st.disconnect(s, at)
	st.settle(s)
	st.leaveGroups(s)
	st.sayOffline(s, d)
}

func (st *state) disconnect(s *session, at int64) {
	for filter := range s.subs.filters() {
		st.listen(s.node, filter, -1)
	}
	st.spend(s.subs.len())
	st.skipBroadcasts(s)
	delete(st.byEpoch, s.epoch)
	if s.handle != nil {
		s.handle.keep(nil)
	}
	st.settleAllDrops(s)
	st.closeDirect(s, outcome.Offline)
	s.epoch = 0
	s.node = nil
	s.handle = nil
	s.since = at
	s.subscriber.away = s.awaitsBroadcasts()
	st.noteHolder(s)
	if !st.keepsLastConnection() {
		s.connection = store.Connection{}
		s.reader = nil
	}
	st.effects.released = append(st.effects.released, s.clientID)
}

// releaseAll begins to release the sessions of a node that has failed or stopped.
func (st *state) releaseAll(n *node) {
	n.releaseUpTo = st.serial
	n.released = 0
	st.releaseSome(n)
}

// overdue reports whether the session's node has failed or stopped, but the session has not been released yet.
func (s *session) overdue() bool { return s.node != nil && s.epoch <= s.node.releaseUpTo }

// releaseSome releases more sessions of a node that has failed or stopped, in the order of their numbers, until the
// block's work budget is used up.
func (st *state) releaseSome(n *node) {
	if n.releaseUpTo == 0 {
		return
	}
	var all []*session // format 1 releases them together
	first, _ := slices.BinarySearchFunc(st.byNumber, n.released, byNumber)
	for _, s := range st.byNumber[first:] {
		n.released = s.number
		switch {
		case s.node != n || !s.overdue():
		case !st.defersDeadlines():
			all = append(all, s)
		case !st.hasBudget():
			return
		default:
			st.work += sessionWork
			st.releaseLost(s)
		}
	}
	n.releaseUpTo = 0
	st.releaseLost(all...)
}

// releaseLost disconnects sessions whose node failed or stopped without recording the end of their connections.
func (st *state) releaseLost(all ...*session) {
	for _, s := range all {
		if h := s.handle; h != nil {
			h.cutOff.Store(true)
			st.effects.evicted = append(st.effects.evicted, h)
		}
		st.markPossiblySent(s)
		st.disconnect(s, st.lostAt(s))
	}
	// This is a second loop, so that no shared subscription chooses a session that is about to be disconnected.
	for _, s := range all {
		st.settle(s)
		st.leaveGroups(s)
		st.sayOffline(s, store.Departure{Reason: store.BrokerFailed})
	}
}

// settle publishes the will of an absent client or ends its session if either is due, and schedules the next deadline.
func (st *state) settle(s *session) {
	st.unsaved.session(s)
	willDue, endDue := s.timers().Due(st.now)
	if endDue {
		st.expireSession(s)
		return
	}
	if willDue {
		st.publishWill(s)
	}
	st.schedule(s)
}

func (st *state) expireSession(s *session) {
	if s.expiry > 0 && st.writer.name == st.self {
		st.effects.expired++
	}
	st.end(s)
}

func (s *session) timers() sess.Timers {
	t := sess.Timers{End: sess.EndAt(s.since, 1000, s.expiry)}
	if s.will != nil {
		t.Will = sess.WillAt(s.since, 1000, s.will.Delay, s.expiry)
	}
	return t
}

func (st *state) schedule(s *session) { st.deadlines.set(s, s.timers().Next()) }

// publishWill removes the will from s and sets it aside for a node to approve and publish. Formats before 7 publish it
// at once. [MQTT-3.1.2-8], [MQTT-3.1.2-10]
func (st *state) publishWill(s *session) {
	w := s.will
	s.will = nil
	switch {
	case w == nil:
	case st.checksWills():
		st.setWillAside(s, w)
	default:
		_ = st.publish(&record{msg: w.Msg, willOf: s}, nil, st.irreplaceable()) // it cannot be refused
		st.noteUnchecked(w.Msg)
	}
}

func (st *state) endAbsent(clientID string) error {
	switch s := st.sessions[clientID]; {
	case s == nil:
	case s.node != nil:
		return store.ErrConnected
	default:
		st.end(s)
	}
	return nil
}

// end discards the session of an absent client. Other members get its messages from shared subscriptions.
func (st *state) end(s *session) {
	st.catchUp(s) // so that these losses count, too
	st.countInAll(s, -s.queue.messages, -s.queue.bytes)
	st.excess = st.excess.Minus(st.excessOf(s))
	st.largest.set(s, 0)
	st.spend(removalWork * s.subs.len())
	s.ended = true
	st.unsaved.session(s)
	delete(st.sessions, s.clientID)
	delete(st.withDollar, s)
	st.deadlines.set(s, 0)
	var groups []*group
	var former formerGroups
	for _, filter := range slices.Sorted(s.subs.filters()) {
		g := st.groups[filter]
		st.unsubscribe(s, filter)
		switch {
		case g == nil:
		case len(g.members) == 0:
			former.ended = append(former.ended, g.tag)
		default:
			groups = append(groups, g)
			former.remaining = append(former.remaining, filter)
		}
	}
	for filter := range s.suspended {
		st.unsubscribe(s, filter)
	}
	var left []removed
	for _, serial := range sortedKeys(s.inflight) {
		if e := s.inflight[serial].entry; e.message != nil {
			if (sess.Holder{Ended: true}).Fate(e.qos, true) == sess.Stays {
				e.deliveryOptions = new(*e.deliveryOptions)
				e.flags &^= store.Shared
			}
			left = append(left, removed{e, true})
		}
	}
	for s.queue.messages > 0 && !st.worksInSteps() {
		left = append(left, st.remove(s, s.queue.first))
	}
	s.inflight = nil
	s.inbound = nil
	s.subs = subSet{}
	for _, e := range left {
		st.discard(s, e, groups)
	}
	done := st.discardQueue(s, groups, st.bounds.shortQueue)
	if !done {
		s.former = &former
		i, _ := slices.BinarySearchFunc(st.ending, s.number, byNumber)
		st.ending = slices.Insert(st.ending, i, s)
	}
	st.publishWill(s)
}

// formerGroups remembers the shared subscriptions of an ended session while later blocks empty its queue.
type formerGroups struct {
	remaining []string // names of the groups that had other members; needed for entries without a tag
	ended     []uint32 // tags of the groups that ended too; a new group of the same name does not get their messages
}

// remainingGroups returns the groups that the ended session s belonged to, if they still exist.
func (st *state) remainingGroups(s *session) (groups []*group) {
	for _, name := range s.former.remaining {
		if g := st.groups[name]; g != nil {
			groups = append(groups, g)
		}
	}
	return groups
}

// shortQueue is how many messages are discarded at once when a session ends, even if the block's work budget is used
// up.
const shortQueue = 16

// discardQueue discards the queued messages of an ended session within the block's work budget, and reports whether the
// queue is now empty. The parameter least is how many messages to discard even if the budget is used up.
func (st *state) discardQueue(s *session, own []*group, least int) (done bool) {
	for ; s.queue.messages > 0 && (least > 0 || st.hasBudget()); least-- {
		st.discard(s, st.remove(s, s.queue.first), own)
	}
	return s.queue.messages == 0
}

// discard drops a message of a session that has ended, or hands it on.
func (st *state) discard(s *session, e removed, own []*group) {
	st.spend(removalWork)
	switch {
	case e.flags&store.Shared == 0:
		st.lose(s, e, store.SessionEnded)
	case s.former != nil && slices.Contains(s.former.ended, e.group): // MQTT 5.0, section 4.8.2
		st.lose(s, e, store.NoMember)
	default:
		st.handOn(s, e, own)
	}
}

// lose reports a message that has been removed from s as dropped, and releases the entry's reference to it.
func (st *state) lose(s *session, e removed, why store.Reason) {
	st.reportLoss(s, e.message, why)
	st.closeCopy(s, e.message, why.Fate(e.possiblySent))
	st.unreference(e.message)
}
