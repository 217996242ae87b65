package client

import (
	"cmp"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// maxOvertaken limits how many waiting messages a test message overtakes, and how many test messages a connection sends
// before the suspect.
const maxOvertaken = 1024

// trial is the state of a connection that sends one message at a time, because of a suspect; see suspect.go. Meanwhile
// the window of Client.snd is closed, so that new messages wait in the queue. Client.mu guards the trial.
type trial struct {
	isRunning    bool
	awaitsPing   bool
	hasFirstPass bool   // the server has taken the first test message behind this suspect
	tests        int    // messages that have gone alone so far
	isTest       bool   // seq is a test message
	window       uint16 // after the trial
	seq          uint64 // of the message that went last; 0: none
	sent         uint64 // what Stats.Sent would be without messages with QoS 0
}

// beginTrial starts a trial on a new connection, if that is necessary; mu is held.
func (c *Client) beginTrial(window uint16) {
	if c.suspicion.hangUps < hangUpsBeforeTrial {
		return
	}
	c.trial = trial{isRunning: true, awaitsPing: true, window: window, sent: c.stats.Sent}
	c.snd.Max = 0
	c.sendPacket(&packet.Pingreq{})
}

// continueTrial sends the next message when the server has answered everything, or ends the trial; mu is held.
func (c *Client) continueTrial() {
	t := &c.trial
	for t.isRunning && !t.awaitsPing && c.pendingOf(t.seq) == nil {
		_, suspect := c.suspect()
		if suspect == nil || c.suspicion.hangUps == 0 {
			c.endTrial()
			return
		}
		test := c.chooseTest(suspect)
		t.isTest = test != 0
		t.tests++
		t.seq = cmp.Or(test, suspect.LSN)
		c.sendAlone(t.seq)
	}
}

func (c *Client) endTrial() {
	c.snd.Resume(c.trial.window, func(uint16) {}) // the connection has sent its PUBRELs
	c.trial = trial{}
	c.suspicion = suspicion{}
}

// chooseTest returns the sequence number of a test message, or 0 if the suspect is to go; mu is held.
//
// A test message overtakes others. To keep each topic in order, it is the first message of its topic, or follows only
// messages that may be too large.
func (c *Client) chooseTest(suspect *qos.Slot) (seq uint64) {
	s := &c.suspicion
	patience := minSuspicion
	if c.familiar.has(suspect.Msg) {
		patience = longSuspicion
	}
	isEarly := !s.isOvertaken() && (s.strikes < enoughStrikes || time.Since(s.since) < patience)
	if isEarly || s.testFailed || c.trial.tests >= maxOvertaken {
		return 0
	}
	waiting := 0
	smallest := map[string]*packet.Publish{} // by topic, among the earlier messages
	bestRank := math.MaxInt
	for _, x := range c.snd.Unacked {
		waiting++
		if waiting > maxOvertaken {
			break
		}
		if x.Msg == nil {
			continue
		}
		earlier := smallest[string(x.Msg.Topic())]
		if earlier != nil && !c.mayOvertake(x.Msg, earlier) {
			continue
		}
		smallest[string(x.Msg.Topic())] = x.Msg
		if rank := c.rankAsTest(x); x != suspect && rank < bestRank {
			bestRank = rank
			seq = x.LSN
		}
	}
	return seq
}

// mayOvertake reports whether a limit on the size could stop an earlier message of the same topic, and let p pass.
func (c *Client) mayOvertake(p, earlier *packet.Publish) bool {
	if c.familiar.isTooLarge(earlier) {
		return !c.familiar.isTooLarge(p) || size(p) < size(earlier)*9/10
	}
	return c.familiar.isLargest(earlier) && !c.familiar.isLargest(p)
}

// rankAsTest returns a lower number for a message that the server is likelier to take.
func (c *Client) rankAsTest(x *qos.Slot) int {
	rank := 3 * int(c.pendingOf(x.LSN).failedTests)
	if !c.familiar.has(x.Msg) {
		rank++
	}
	if c.familiar.isTooLarge(x.Msg) {
		rank++
	}
	return rank
}

// sendAlone sends the message seq, and leaves the earlier messages unsent; mu is held.
func (c *Client) sendAlone(seq uint64) {
	c.snd.Max = math.MaxUint16
	c.snd.MaxBytes = 0
	var overtaken []uint16
	c.skipUsedIDs()
	id, x, ok := c.snd.Next()
	for ok && x.LSN != seq {
		overtaken = append(overtaken, id)
		c.skipUsedIDs()
		id, x, ok = c.snd.Next()
	}
	for _, id := range overtaken { // Next returns such a message again
		c.snd.Hold(id, qos.Held)
		c.snd.Hold(id, qos.Sent)
	}
	c.snd.MaxBytes = windowBytes
	if !ok { // no packet identifier is free
		c.endTrial()
		return
	}
	c.send(id, &x)
	c.trial.sent++
	c.snd.Max = 0
}
