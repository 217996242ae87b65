package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// A sensor may publish, disconnect and reconnect while its first connection is still paused. So a connection first
// handles the packets that have already arrived, and only then gives up its session. If that takes too long, it drops
// and counts the remaining messages, and only looks for a DISCONNECT, which cancels the will. [MQTT-3.1.2-10]

// takeover is the state of a connection that has to hand its session over to a new connection.
type takeover struct {
	began    time.Time
	timer    *time.Timer // nil until the first check has found input
	messages uint64      // conn.messages at the last check
	active   time.Time   // the first check, or the last one that found new messages
	lost     bool        // the store has already given the session to the other connection

	drops bool // the remaining messages are dropped
	why   DropReason
	quota string // the name of the quota, for DropQuota
}

const (
	// takeoverTime is how long the new connection waits at most. The last quarter is for dropping messages.
	takeoverTime = 3 * time.Second
	// clusterTakeoverTime replaces takeoverTime in a cluster. It is shorter than the time after which another node
	// takes the session by force.
	clusterTakeoverTime = 800 * time.Millisecond
	// takeoverPoll is how often the connection checks whether input is left.
	takeoverPoll = 5 * time.Millisecond
	// takeoverCredit is how much quota debt the old connection may build up before its remaining messages are dropped.
	takeoverCredit = 10 * time.Second
)

// beginTakeover notes that another connection wants the session. Further calls return the same state.
func (c *conn) beginTakeover() *takeover {
	if !c.evicted() {
		c.flags |= flagEvicted
		c.ensureCalls().takeover = &takeover{began: time.Now()}
	}
	return c.calls.takeover
}

func (c *conn) evicted() bool { return c.flags&flagEvicted != 0 }

// dropsRest reports whether a takeover drops the remaining messages of the connection.
func (c *conn) dropsRest() bool { return c.evicted() && c.calls.takeover.drops }

// continueTakeover lets an evicted connection work through its remaining input. It ends the connection when the input
// or the time has run out.
func (c *conn) continueTakeover(w *worker) error {
	t := c.calls.takeover
	limit := min(c.b.shape.takeoverTime(), w.opts.ConnectTimeout/2)
	waited := time.Since(t.began)
	timedOut := t.drops && waited >= limit
	if t.lost || c.b.shape.cutOff(c.s) || !c.hasInput(t) || timedOut {
		return c.yieldSession(w)
	}
	if waited >= limit/4*3 {
		t.dropRest(DropOverload, "")
	}
	c.pause.end(forQuota)
	if t.drops {
		c.stopWaiting(w)
	}
	if t.timer == nil {
		t.timer = time.AfterFunc(takeoverPoll, c.io.Wake)
	} else {
		t.timer.Reset(takeoverPoll)
	}
	return nil
}

// yieldSession ends a connection that has to give up its session. [MQTT-3.1.4-3]
func (c *conn) yieldSession(w *worker) error {
	if c.b.shape.cutOff(c.s) {
		return c.sendAway(w, packet.UseAnotherServer, "this node is cut off from the cluster")
	}
	c.b.stats.Takeovers.Add(1)
	return c.disconnect(w, packet.SessionTakenOver, "another connection with this client identifier")
}

// hasInput reports whether packets have arrived that were not handled yet. If the operating system cannot tell, it
// assumes that there is input until one takeoverPoll passes without a message.
func (c *conn) hasInput(t *takeover) bool {
	messages := c.messages.Load()
	if t.timer == nil || messages != t.messages {
		t.messages = messages
		t.active = time.Now()
	}
	unread, known := c.io.Unread()
	if !known {
		unread = time.Since(t.active) < takeoverPoll
	}
	return unread || c.flags&flagParked != 0
}

func (t *takeover) dropRest(why DropReason, quota string) {
	if t.drops {
		return
	}
	t.drops = true
	t.why = why
	t.quota = quota
}

// stopWaiting gives up the parked messages, the memory for a large packet, and all reasons to pause.
func (c *conn) stopWaiting(w *worker) {
	if c.flags&flagParked != 0 {
		c.dropParked(w, c.pacedConn())
	}
	if c.pause.has(forMemory) {
		c.releaseLargePacket(w)
	}
	c.pause.end(c.pause.reasons)
}

// dropPacket handles a packet while a takeover discards the remaining input. Only DISCONNECT, PUBACK and PUBCOMP still
// take effect. A PUBLISH gets no answer, so a client that resumes its session resends it at QoS 1 or 2.
func (c *conn) dropPacket(w *worker, b []byte, hdr int) error {
	switch typ := packet.FrameType(b); typ {
	case packet.DISCONNECT:
		return c.onDisconnect(w, b, hdr)
	case packet.PUBACK, packet.PUBCOMP:
		return c.onAck(w, typ, b, hdr)
	case packet.PUBLISH:
		if err := w.pub.Parse(b, hdr, c.ver); err != nil {
			return c.failMalformed(w, b, err)
		}
		t := c.calls.takeover
		w.countPublish(w.countsFor(c.io), &w.pub)
		w.b.recordRefusal(c.s, &w.pub, t.why, t.quota, "cause", "another connection takes over the session")
	}
	return nil
}
