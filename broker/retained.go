package broker

import (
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
	retainedNodes = 128       // nodes of the topic index that are searched in one turn
	retainedRoom  = 256 << 10 // bytes in the out-queue above which the job waits
	retainedAhead = 256       // messages in the session's queue above which it waits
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

// startRetained begins to send the retained messages for a subscription. [MQTT-3.3.1-9]
func (c *conn) startRetained(t *worker, j *retainedJob) {
	alone := c.retainedJobs == nil
	c.retainedJobs = c.b.addRetained(c.retainedJobs, j)
	if alone {
		c.continueRetained(t)
	}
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

// finishRetainedJob continues with the next job. The messages for a durable subscription are in the store by now, and
// RetainedQueued records that, so that they are not sent again after a restart. It is not recorded while a call of the
// client is pending, which could be for the same filter.
func (c *conn) finishRetainedJob() {
	j := c.retainedJobs
	if c.s.store != nil && j.qos > 0 && (c.calls == nil || len(c.calls.pending) == 0) {
		if i := c.s.findSubscription(j.filter); i >= 0 {
			x := &c.s.subs()[i]
			c.s.store.RetainedQueued(store.Sub{Filter: j.filter, ID: x.id, Options: x.options})
		}
	}
	if j.next != nil {
		j.next.last, j.next.byFilter = j.last, j.byFilter // both exist if there are two jobs
		delete(j.byFilter, j.filter)
	}
	c.retainedJobs = j.next
}

// stop ends the job for a filter that the client has unsubscribed from, if it is j or a later one [MQTT-3.10.4-2].
func (j *retainedJob) stop(filter string) {
	if j != nil && j.filter != filter {
		j = j.byFilter[filter]
	}
	if j != nil {
		j.done, j.topics = true, nil
	}
}

// continueRetained sends retained messages as far as there is room. It is called again when the out-queue is empty or
// the window has room, and after each portion.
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
			if !c.hasRetainedRoom(t, j) || !c.mayContinueRetained(t, j) {
				j.topics = append(j.topics[:0:0], j.topics[i:]...)
				return
			}
			t.pace.sent(j.qos, c.sendRetained(t, j, name))
		}
		clear(j.topics)
		j.topics = j.topics[:0]
		switch {
		case !j.done && fetched:
			c.io.Wake() // let others have their turn
			return
		case j.done:
			c.finishRetainedJob()
		}
	}
}

// hasRetainedRoom reports whether the client can take another retained message now. If not, the connection will be
// woken when it can.
func (c *conn) hasRetainedRoom(t *worker, j *retainedJob) bool {
	if c.io.Queued() > retainedRoom {
		c.io.NotifyDrained()
		return false
	}
	if j.qos == 0 && !t.opts.metered {
		return true
	}
	s := c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.qos == 0 || t.opts.metered && t.overQuota(s) {
		return !t.overQuota(s)
	}
	if s.store != nil {
		n, _ := s.store.Queued()
		return n < retainedAhead || s.out.Send.Live() == 0 && c.b.cluster == nil // a cluster queues them later
	}
	return s.out.Send.Queued() == 0 && (s.out.Send.Room() > 0 || s.out.Send.Live() == 0)
}

// sendRetained sends the current retained message of a topic, with RETAIN set [MQTT-3.3.1-8], and returns the size of
// its payload. It reads the message under the lock of the session or its queue. Since new messages are retained before
// they are delivered, the client gets the newest one last.
func (c *conn) sendRetained(t *worker, j *retainedJob, name string) int {
	s := c.s
	if t.beginReadCheck([]byte(name)); !t.mayRead(s, []byte(name)) {
		return 0
	}
	if s.store != nil && j.qos > 0 && !j.sys {
		if m := c.b.store.RetainedMessage(name); m != nil && m.QoS() > 0 {
			s.store.QueueRetained(name, store.Target{SubID: j.id, QoS: j.qos, Flags: qos.Retain})
			return len(m.Payload())
		}
	}
	s.mu.Lock()
	m := c.b.currentRetained(j, name)
	if m == nil {
		s.mu.Unlock()
		return 0
	}
	left, expired := m.Left(t.now)
	if expired { // [MQTT-3.3.2-5]
		s.mu.Unlock()
		c.b.store.ExpireRetained(m)
		return 0
	}
	t.enc.Reset(m, left)
	t.expiry = left
	f := sendOptions{qos: min(j.qos, m.QoS()), retain: true, subID: j.id, kept: m}
	lost := t.deliverLocked(s, m, &f, 0)
	s.mu.Unlock()
	lost.report(t.b, s)
	return len(m.Payload())
}

func (b *Broker) currentRetained(j *retainedJob, name string) *packet.Publish {
	if j.sys {
		m, _ := b.sys.Get(name)
		return m
	}
	return b.store.RetainedMessage(name)
}
