package broker

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// retainedJob delivers the retained messages for a new subscription, in portions and at a limited rate, so that other
// messages do not have to wait. The store has the messages; see internal/core/store/retained.go.
type retainedJob struct {
	filter      string
	qos         packet.QoS
	id          uint32
	since       mark // its SUBSCRIBE
	sys         bool // the cursor has the $SYS topics that are not in the store
	done        bool // the cursor has reached the end
	cursor      *route.Cursor[*packet.Publish]
	topics      []string // read from the cursor but not delivered yet
	prev, next  *retainedJob
	wakePending *atomic.Bool    // a timer will wake the connection; nil: it never had to wait
	presence    *presenceCommit // see presenceCommitted

	// Only the first job of a list has these.
	last     *retainedJob
	byFilter map[string]*retainedJob // nil while there is only one job
}

const (
	retainedNodes = 128 // nodes of the topic index that are searched in one turn
	retainedAhead = 256 // messages in the session's queue above which a job waits
)

// retainedLimiter is a token bucket that limits how fast an event loop sends retained messages, so that they do not
// delay new messages. A message costs one token, or three with QoS 1 or 2, plus one token per retainedBytes of payload.
type retainedLimiter struct {
	at   int64 // Unix nanoseconds
	left int   // how many more may be sent
}

const (
	retainedPeriod = int64(time.Millisecond)
	retainedRate   = 200  // messages per period
	retainedBurst  = 4096 // messages at once
	retainedBytes  = 4096 // a message counts once more for each of these
)

// room reports whether another message may be sent now.
func (l *retainedLimiter) room(now int64) bool {
	if n := (now - l.at) / retainedPeriod; n >= retainedBurst/retainedRate || n < 0 { // n < 0: the clock was set back
		l.at = now
		l.left = retainedBurst
	} else if n > 0 {
		l.at = l.at + n*retainedPeriod
		l.left = min(l.left+int(n)*retainedRate, retainedBurst)
	}
	return l.left > 0
}

// sent counts a message.
func (l *retainedLimiter) sent(q packet.QoS, bytes int) {
	l.left -= 1 + 2*int(min(q, 1)) + bytes/retainedBytes
}

// mayContinueRetained reports whether the loop may send another retained message now. If not, the connection will be
// woken when it may.
func (c *conn) mayContinueRetained(w *worker, j *retainedJob) bool {
	if w.retainedLimiter.room(w.turn.Now) {
		return true
	}
	if j.wakePending == nil {
		j.wakePending = new(atomic.Bool)
	}
	asleep := j.wakePending
	io := c.io
	wasAsleep := asleep.Swap(true)
	if !wasAsleep {
		time.AfterFunc(time.Duration(retainedPeriod), func() {
			asleep.Store(false) // before Wake, because the turn may be late
			io.Wake()
		})
	}
	return false
}

// addRetained appends j to a linked list of jobs, and returns the new head of the list. The parameter first is the
// current head, or nil. An earlier job for the same filter is removed.
func (b *Broker) addRetained(first, j *retainedJob) *retainedJob {
	j.sys = j.filter == "$SYS" || strings.HasPrefix(j.filter, "$SYS/")
	if j.sys {
		j.cursor = b.sys.Cursor(j.filter)
	} else {
		j.cursor = b.store.Retained(j.filter)
	}
	if old := first.find(j.filter); old != nil {
		first = first.without(old)
	}
	if first == nil {
		j.last = j
		return j
	}
	if first.byFilter == nil {
		first.byFilter = map[string]*retainedJob{first.filter: first}
	}
	j.prev = first.last
	first.last.next = j
	first.last = j
	first.byFilter[j.filter] = j
	return first
}

// without removes the given job from the list whose head is j, and returns the new head.
func (j *retainedJob) without(gone *retainedJob) *retainedJob {
	delete(j.byFilter, gone.filter)
	if gone.next == nil {
		j.last = gone.prev
	} else {
		gone.next.prev = gone.prev
	}
	if gone != j {
		gone.prev.next = gone.next
		return j
	}
	if j.next != nil {
		j.next.last = j.last
		j.next.byFilter = j.byFilter
	}
	return j.next
}

// finishRetainedJob removes the first job from c.retainedJobs, and records that it is complete.
func (c *conn) finishRetainedJob() {
	j := c.retainedJobs
	if c.s.durable() && j.qos > 0 {
		c.ensureCalls().retainedQueued = append(c.calls.retainedQueued, j.filter)
	}
	c.retainedJobs = j.without(j)
	c.recordRetainedQueued()
}

// reviewPendingRetained lets recordRetainedQueued clear RetainedPending of the subscriptions that ask for no retained
// messages. Such a subscription was stored as new while an earlier SUBSCRIBE with its filter still waited for the
// store. reviewPendingRetained must be called before subs take effect.
func (c *conn) reviewPendingRetained(subs []store.Sub) {
	for _, x := range subs {
		f := packet.Subscription{Filter: x.Filter, Options: x.Options}
		if x.RetainedPending && !bringsRetained(&f, c.s.subs.Find(x.Filter) == nil) {
			c.calls.retainedQueued = append(c.calls.retainedQueued, x.Filter)
		}
	}
}

// recordRetainedQueued tells the store which subscriptions have received their retained messages, so that the messages
// are not sent again after a restart. It does nothing while a SUBSCRIBE or UNSUBSCRIBE is pending, because that packet
// might change the same subscriptions.
func (c *conn) recordRetainedQueued() {
	a := c.calls
	if a == nil || c.changesSubscriptions() {
		return
	}
	for _, filter := range a.retainedQueued {
		j := c.retainedJobs.find(filter)
		pending := j != nil && j.qos > 0
		if x := c.s.subs.Find(filter); x != nil && !pending {
			c.s.store.RetainedQueued(storedSub(x, false))
		}
	}
	a.retainedQueued = nil
}

// find returns the job for a filter in the list that begins with j, or nil. j may be nil.
func (j *retainedJob) find(filter string) *retainedJob {
	if j != nil && j.filter != filter {
		return j.byFilter[filter]
	}
	return j
}

// stop cancels the job for a filter in the list that begins with j, after an unsubscription [MQTT-3.10.4-2].
func (j *retainedJob) stop(filter string) {
	if j = j.find(filter); j != nil {
		j.done = true
		j.topics = nil
	}
}

// continueRetained sends retained messages as far as there is room [MQTT-3.3.1-9]. It is called again when the
// out-queue is empty or the window has room, and after each portion.
func (c *conn) continueRetained(w *worker) {
	for c.retainedJobs != nil {
		j := c.retainedJobs
		if !c.presenceCommitted(j) {
			return
		}
		fetched := false
		if len(j.topics) == 0 && !j.done {
			fetched = true
			c.b.fetchRetained(j)
		}
		for i, name := range j.topics {
			if !c.mayContinueRetained(w, j) || !c.sendRetained(w, j, name) {
				j.topics = append(j.topics[:0:0], j.topics[i:]...)
				return
			}
		}
		clear(j.topics)
		j.topics = j.topics[:0]
		switch {
		case !j.done && fetched:
			c.io.Wake() // yield to other clients
			return
		case j.done:
			c.finishRetainedJob()
			c.retainedSent(w)
		}
	}
}

// fetchRetained reads the next topics of a job. Presence messages follow the other $SYS topics.
func (b *Broker) fetchRetained(j *retainedJob) {
	read := func(name string, _ *packet.Publish) bool {
		j.topics = append(j.topics, name)
		return true
	}
	j.done = !j.cursor.Next(retainedNodes, read)
	if j.done && j.sys && store.MatchesPresence(j.filter) {
		j.sys = false
		j.cursor = b.store.Retained(j.filter)
		j.done = !j.cursor.Next(retainedNodes, read)
	}
}

// hasRetainedRoom reports whether the client can take a retained message with this QoS now. If not, the connection will
// be woken when it can.
func (w *worker) hasRetainedRoom(s lockedSession, j *retainedJob, q packet.QoS, size int) bool {
	send := &s.out.Send
	switch {
	case s.io.Queued() > burstRoom:
		s.io.NotifyDrained()
		return false
	case w.opts.metered && w.overQuota(s.session), !w.olderSent(s, j.since):
		return false
	case q == 0:
		// While new messages wait for the retained ones, olderSent is enough for a subscription that queues nothing.
		inOrder := j.qos == 0 && s.held != nil && s.held.WaitsForRetained()
		return inOrder || !s.hasOlderValues()
	case !s.durable():
		return send.Queued() == 0 && (send.Room() > 0 || send.Live() == 0)
	}
	l := w.opts.limits().With(s.storedQuota(w.opts))
	queued, bytes := s.store.Queued()
	// Include the messages in memory, because a cluster counts them towards the limits of the queue.
	n := queued + send.Live() + send.Queued()
	bytes += send.Bytes + send.QueueBytes
	if h := s.held; h != nil && h.Stored() > 0 && !l.Spare(n+h.Stored(), bytes+h.Bytes(), size) {
		if n > 0 {
			return false
		}
		// Only the held messages are in the way. They may take their half of the queue, if the retained message fits.
		if h.WaitsForRetained() && (!l.Spare(h.Stored(), h.Bytes(), 0) || l.Full(h.Stored(), h.Bytes(), size)) {
			w.stopWaiting(s)
			return w.hasRetainedRoom(s, j, q, size)
		}
	}
	return queued < retainedAhead && l.Spare(n, bytes, size)
}

// sendRetained sends the retained message of a topic, with RETAIN set [MQTT-3.3.1-8]. It returns false if the client
// has no room for the message yet.
//
// An outdated retained message cannot arrive after a newer message on the topic. That is because new messages are
// retained before they are delivered, and sendRetained reads the message under the lock of the session or its queue.
func (c *conn) sendRetained(w *worker, j *retainedJob, name string) bool {
	s := w.lock(c.s)
	m, queued := w.retainedFor(s.session, j, name)
	if m == nil || !w.mayReadLocked(s.session, m.Topic(), w.readCheckFor(m.Topic())) {
		w.unlock(s)
		return true
	}
	if _, expired := m.Left(w.now); expired { // [MQTT-3.3.2-5]
		w.unlock(s)
		c.b.store.ExpireRetained(m)
		return true
	}
	if !w.hasRetainedRoom(s, j, min(j.qos, m.QoS()), int(store.MessageSize(m))) {
		w.unlock(s)
		return false
	}
	w.retainedLimiter.sent(j.qos, len(m.Payload()))
	if s.held != nil {
		s.held.Found(queued)
	}
	if queued {
		w.unlock(s)
		s.store.QueueRetained(name, store.Target{SubID: j.id, QoS: j.qos, Flags: qos.Retain | qos.Replay})
		return true
	}
	q := min(j.qos, m.QoS())
	first := s.held.SendsFirst(m, q, j.id, noLSN, w.now)
	m = cmp.Or(first, m)
	f := sendOptions{qos: min(q, m.QoS()), flags: qos.Retain, subID: j.id, copies: copies{kept: m}, burst: true}
	if store.IsTracked(m) {
		c.b.store.AddDirect(store.TrackedID(m), s.ClientID())
	}
	held := first == nil && w.hold(s, m, &f, noLSN)
	if !held {
		out := w.prepareWaiting(m)
		w.sendOrQueue(s, &out, &f)
	}
	w.unlock(s)
	return true
}

// retainedFor returns the retained message that a job should send for a topic, or nil. queued reports whether the
// message has to go through the session's queue in the store.
func (w *worker) retainedFor(s *session, j *retainedJob, name string) (m *packet.Publish, queued bool) {
	m, stored := w.b.currentRetained(name)
	visible, withheld := w.b.withheld.visible(m)
	if m == nil || !stored || !s.durable() {
		return visible, false
	}
	// A subscriber that gets all new messages from the store would miss a withheld message.
	if min(j.qos, m.QoS()) > 0 || (withheld && w.opts.Queue.QoS0) {
		return m, true
	}
	return visible, false
}

// hasOlderValues reports whether the session has queued messages that a retained message with QoS 0 would overtake. The
// caller holds s.mu.
func (s *session) hasOlderValues() bool {
	waiting := s.out.Send.Queued()
	if s.store != nil && s.store.Tail() != 0 {
		stored, _ := s.store.Queued()
		waiting += stored
	}
	if s.held != nil {
		waiting -= s.held.Replays()
	}
	return waiting > 0
}

// currentRetained returns the retained message of a topic or nil, and whether it is from the store.
func (b *Broker) currentRetained(name string) (m *packet.Publish, stored bool) {
	if strings.HasPrefix(name, "$SYS/") && !strings.HasPrefix(name, store.PresencePrefix) {
		m, _ = b.sys.Get(name)
		return m, false
	}
	return b.store.RetainedMessage(name), true
}
