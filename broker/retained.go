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
	sys         bool // the $SYS topics, which are not in the store
	done        bool // the cursor has reached the end
	cursor      *route.Cursor[*packet.Publish]
	topics      []string // read from the cursor but not delivered yet
	next        *retainedJob
	wakePending *atomic.Bool // a timer will wake the connection; nil: it never had to wait

	// Only the first job of a list has these.
	last     *retainedJob
	byFilter map[string]*retainedJob // nil while there is only one job
}

const (
	retainedNodes = 128 // nodes of the topic index that are searched in one turn
	retainedAhead = 256 // messages in the session's queue above which a job waits
)

// pace limits how many retained messages a loop sends per millisecond, to all its clients, so that new messages need
// not wait for the processor. A few thousand may go at once. A message with QoS 1 or 2 counts three times, and a large
// one more often.
type pace struct {
	at   int64 // Unix nanoseconds
	left int   // how many more may be sent
}

const (
	pacePeriod = int64(time.Millisecond)
	paceRate   = 200  // messages per period
	paceBurst  = 4096 // messages at once
	paceBytes  = 4096 // a message counts once more for each of these
)

// room reports whether another message may be sent now.
func (p *pace) room(now int64) bool {
	if n := (now - p.at) / pacePeriod; n >= paceBurst/paceRate || n < 0 { // n < 0: the clock was set back
		p.at, p.left = now, paceBurst
	} else if n > 0 {
		p.at, p.left = p.at+n*pacePeriod, min(p.left+int(n)*paceRate, paceBurst)
	}
	return p.left > 0
}

// sent counts a message.
func (p *pace) sent(q packet.QoS, bytes int) { p.left -= 1 + 2*int(min(q, 1)) + bytes/paceBytes }

// mayContinueRetained reports whether the loop may send another retained message now. If not, the connection will be
// woken when it may.
func (c *conn) mayContinueRetained(t *worker, j *retainedJob) bool {
	if t.pace.room(t.turn.Now) {
		return true
	}
	if j.wakePending == nil {
		j.wakePending = new(atomic.Bool)
	}
	if asleep, io := j.wakePending, c.io; !asleep.Swap(true) {
		time.AfterFunc(time.Duration(pacePeriod), func() {
			asleep.Store(false) // before Wake, because the turn may be late
			io.Wake()
		})
	}
	return false
}

// addRetained appends a job to the list, and returns the first job.
func (b *Broker) addRetained(first, j *retainedJob) *retainedJob {
	if j.sys = j.filter == "$SYS" || strings.HasPrefix(j.filter, "$SYS/"); j.sys {
		j.cursor = b.sys.Cursor(j.filter)
	} else {
		j.cursor = b.store.Retained(j.filter)
	}
	if first == nil {
		j.last = j
		return j
	}
	if first.byFilter == nil {
		first.byFilter = map[string]*retainedJob{first.filter: first}
	}
	if old := first.byFilter[j.filter]; old != nil { // the client has subscribed again: start from the beginning
		old.qos, old.id, old.cursor, old.topics, old.done = j.qos, j.id, j.cursor, nil, false
		return first
	}
	first.last.next, first.last = j, j
	first.byFilter[j.filter] = j
	return first
}

// finishRetainedJob continues with the next job.
func (c *conn) finishRetainedJob() {
	j := c.retainedJobs
	if c.s.durable() && j.qos > 0 {
		c.ensureCalls().retainedQueued = append(c.calls.retainedQueued, j.filter)
	}
	if j.next != nil {
		j.next.last, j.next.byFilter = j.last, j.byFilter // both exist if there are two jobs
		delete(j.byFilter, j.filter)
	}
	c.retainedJobs = j.next
	c.recordRetainedQueued()
}

// recordRetainedQueued tells the store which subscriptions have got their retained messages, so that those are not sent
// again after a restart. That waits while the store changes a subscription, which could be one of them.
func (c *conn) recordRetainedQueued() {
	a := c.calls
	if a == nil || c.changesSubscriptions() {
		return
	}
	for _, filter := range a.retainedQueued {
		if i := c.s.findSubscription(filter); i >= 0 && c.retainedJobs.find(filter) == nil {
			c.s.store.RetainedQueued(c.s.subs()[i].stored(false))
		}
	}
	a.retainedQueued = nil
}

// find returns the job for a filter if it is j or a later one, or nil. j may be nil.
func (j *retainedJob) find(filter string) *retainedJob {
	if j != nil && j.filter != filter {
		return j.byFilter[filter]
	}
	return j
}

// stop ends the job for a filter that the client has unsubscribed from, if it is j or a later one [MQTT-3.10.4-2].
func (j *retainedJob) stop(filter string) {
	if j = j.find(filter); j != nil {
		j.done, j.topics = true, nil
	}
}

// continueRetained sends retained messages as far as there is room [MQTT-3.3.1-9]. It is called again when the
// out-queue is empty or the window has room, and after each portion.
func (c *conn) continueRetained(t *worker) {
	for c.retainedJobs != nil {
		j := c.retainedJobs
		fetched := false
		if len(j.topics) == 0 && !j.done {
			fetched = true
			j.done = !j.cursor.Next(retainedNodes, func(name string, _ *packet.Publish) bool {
				j.topics = append(j.topics, name)
				return true
			})
		}
		for i, name := range j.topics {
			if !c.mayContinueRetained(t, j) || !c.sendRetained(t, j, name) {
				j.topics = append(j.topics[:0:0], j.topics[i:]...)
				return
			}
		}
		clear(j.topics)
		j.topics = j.topics[:0]
		switch {
		case !j.done && fetched:
			c.io.Wake() // let others have their turn
			return
		case j.done:
			c.finishRetainedJob()
			c.retainedSent(t)
		}
	}
}

// hasRetainedRoom reports whether the client can take a retained message with this QoS now. If not, the connection will
// be woken when it can. The caller holds s.mu.
func (t *worker) hasRetainedRoom(s *session, j *retainedJob, q packet.QoS, size int) bool {
	send := &s.out.Send
	switch {
	case s.io.Queued() > burstRoom:
		s.io.NotifyDrained()
		return false
	case t.opts.metered && t.overQuota(s), !t.olderSent(s, j.since):
		return false
	case q == 0:
		return j.qos == 0 || !s.hasOlderValues()
	case !s.durable():
		return send.Queued() == 0 && (send.Room() > 0 || send.Live() == 0)
	}
	l := t.opts.limits()
	queued, bytes := s.store.Queued()
	n, bytes := queued+send.Live()+send.Queued(), bytes+send.Bytes+send.QueueBytes // a cluster counts them all
	if h := s.held; h != nil && len(h.stored) > 0 && !l.Spare(n+len(h.stored), bytes+h.bytes, size) {
		if n > 0 {
			return false
		}
		if h.forRetained { // only the held messages are in the way
			t.stopWaiting(s)
			return t.hasRetainedRoom(s, j, q, size)
		}
	}
	return queued < retainedAhead && l.Spare(n, bytes, size)
}

// sendRetained sends the retained message of a topic, with RETAIN set [MQTT-3.3.1-8]. It returns false if the client
// has no room for it yet. It reads the message under the lock of the session or its queue. Since new messages are
// retained before they are delivered, the client gets the newest one last.
func (c *conn) sendRetained(t *worker, j *retainedJob, name string) bool {
	s := c.s
	s.mu.Lock()
	m := c.b.currentRetained(j, name)
	if m != nil {
		t.beginReadCheck(m.Topic())
	}
	if m == nil || !t.mayReadLocked(s, m.Topic()) {
		s.mu.Unlock()
		return true
	}
	if _, expired := m.Left(t.now); expired { // [MQTT-3.3.2-5]
		s.mu.Unlock()
		c.b.store.ExpireRetained(m)
		return true
	}
	if !t.hasRetainedRoom(s, j, min(j.qos, m.QoS()), int(store.MessageSize(m))) {
		t.unlock(s)
		return false
	}
	t.pace.sent(j.qos, len(m.Payload()))
	if s.held != nil {
		s.held.brought = true
	}
	if s.durable() && min(j.qos, m.QoS()) > 0 && !j.sys {
		if s.held != nil {
			s.held.replays++
		}
		t.unlock(s)
		s.store.QueueRetained(name, store.Target{SubID: j.id, QoS: j.qos, Flags: qos.Retain | qos.Replay})
		return true
	}
	q := min(j.qos, m.QoS())
	first := s.held.sendsFirst(m, q, noLSN, t.now)
	m = cmp.Or(first, m)
	t.beginMessage(m, t.remainingExpiry(m))
	f := sendOptions{qos: min(q, m.QoS()), flags: qos.Retain, subID: j.id, copies: copies{kept: m}, burst: true}
	if first != nil || !t.hold(s, m, &f, noLSN) {
		t.sendOrQueue(s, m, &f)
	}
	t.unlock(s)
	return true
}

// hasOlderValues reports whether new messages wait in a queue, where a retained one with QoS 0 would overtake them. The
// caller holds s.mu.
func (s *session) hasOlderValues() bool {
	waiting := s.out.Send.Queued()
	if s.store != nil && s.store.Tail() != 0 {
		stored, _ := s.store.Queued()
		waiting += stored
	}
	if s.held != nil {
		waiting -= s.held.replays
	}
	return waiting > 0
}

func (b *Broker) currentRetained(j *retainedJob, name string) *packet.Publish {
	if j.sys {
		m, _ := b.sys.Get(name)
		return m
	}
	return b.store.RetainedMessage(name)
}
