package client

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"net"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// Some servers hang up instead of refusing a message, and the client must send that message first on each connection.
// An overloaded server with MQTT 3.1.1 hangs up in the same way. This file tells the two apart.
//
// The oldest unanswered message is the suspect. After several hang-ups, it goes alone behind an answered ping; see
// trial.go. Each further hang-up is a strike. Strikes end the suspect only together with one of these signs:
//
//   - The DISCONNECT blames a message, or the topic has a character for which a server may hang up.
//   - The server has taken a later message, a test message, but never one with the suspect's topic and size.
//   - The server has taken a later, smaller message of the same topic, but never one as large as the suspect.
//   - A call waits for each message, and all of them are larger than any that the server has taken.
//
// With MQTT 5.0, the last three signs need a DISCONNECT, because a silent hang-up is more likely a network failure. Any
// other suspect waits, while the messages of other topics pass it as test messages.

const (
	hangUpsBeforeTrial = 2
	enoughStrikes      = 2
	// strikesAfterTest and minSuspicion keep a line that breaks at random from ending or overtaking a message.
	strikesAfterTest = 3
	minSuspicion     = 10 * time.Second
	// longSuspicion is how long an overload is the likelier cause, unless the server takes smaller messages.
	longSuspicion = time.Minute
)

// suspicion is the evidence against the suspect, across connections. Client.mu guards it.
type suspicion struct {
	seq        uint64 // of the suspect; 0: there is none
	since      time.Time
	hangUps    int // since the server last answered a message in its turn
	strikes    int
	passedTest uint64 // the highest sequence number of a test message that the server has taken
	testFailed bool   // on the last connection
}

// isOvertaken reports whether the server has taken a message behind the suspect.
func (s *suspicion) isOvertaken() bool { return s.passedTest > s.seq }

// familiar describes the messages that the server has answered. It may take an unknown topic for a known one.
type familiar struct {
	topics  [8]uint64 // a bit for each hash of a topic
	largest int
}

var topicSeed = maphash.MakeSeed()

func (f *familiar) bitOf(p *packet.Publish) (word *uint64, bit uint64) {
	hash := maphash.Bytes(topicSeed, p.Topic())
	return &f.topics[hash/64%uint64(len(f.topics))], 1 << (hash % 64)
}

func (f *familiar) add(p *packet.Publish) {
	word, bit := f.bitOf(p)
	*word |= bit
	f.largest = max(f.largest, size(p))
}

func (f *familiar) has(p *packet.Publish) bool {
	word, bit := f.bitOf(p)
	return *word&bit != 0 && !f.isTooLarge(p)
}

// smallestLimit is the size in bytes that each usual server takes.
const smallestLimit = 512

// isLargest reports whether the size of a message can be the cause of a hang-up.
func (f *familiar) isLargest(p *packet.Publish) bool { return size(p) > max(f.largest, smallestLimit) }

// isTooLarge reports whether the size of a message is a likely cause of a hang-up.
func (f *familiar) isTooLarge(p *packet.Publish) bool {
	return size(p) > max(f.largest+f.largest/4, smallestLimit)
}

// noteAnswer records that the server has answered a message; mu is held.
func (c *Client) noteAnswer(x *qos.Slot) {
	c.familiar.add(x.Msg)
	switch {
	case c.trial.isTest && c.trial.seq == x.LSN:
		if c.markUndercut(x) || !c.suspicion.isOvertaken() {
			c.suspicion.strikes = 0
			c.trial.hasFirstPass = true
		}
		c.suspicion.passedTest = max(c.suspicion.passedTest, x.LSN)
	case c.suspicion.hangUps > 0:
		c.suspicion = suspicion{}
	}
}

// markUndercut marks the messages that a test message of the same topic has passed. It reports whether that is news
// about the suspect. mu is held.
func (c *Client) markUndercut(test *qos.Slot) (isNews bool) {
	for _, x := range c.snd.Unacked {
		if x.Msg == nil {
			continue
		}
		if x.LSN >= test.LSN {
			break
		}
		if p := c.pendingOf(x.LSN); !p.isUndercut && bytes.Equal(x.Msg.Topic(), test.Msg.Topic()) {
			p.isUndercut = true
			isNews = isNews || x.LSN == c.suspicion.seq
		}
	}
	return isNews
}

// suspect returns the oldest message that the server has not answered, or nil. id is 0 if the message is still queued.
// mu is held.
func (c *Client) suspect() (id uint16, x *qos.Slot) {
	for id, x := range c.snd.Unacked {
		if x.Msg != nil {
			return id, x
		}
	}
	return 0, nil
}

// suspectTopic returns the topic of a suspect that has met several hang-ups, or ""; mu is held.
func (c *Client) suspectTopic() string {
	_, x := c.suspect()
	if x == nil || c.suspicion.hangUps < hangUpsBeforeTrial {
		return ""
	}
	return phrase.Shorten(string(x.Msg.Topic()), 200)
}

// weighEnd updates the evidence when a connection has ended with err, and ends the suspect if the evidence suffices. It
// reports whether the connection has shown that a message is at fault, and not the server. mu is held.
func (c *Client) weighEnd(err error) (foundCause bool) {
	t := c.trial
	c.trial = trial{}
	s := &c.suspicion
	id, x := c.suspect()
	code, isHangUp := hangUpCode(err)
	if x == nil || !isHangUp || c.leaving || c.ended {
		*s = suspicion{}
		return false
	}
	if s.seq != x.LSN {
		*s = suspicion{seq: x.LSN, since: time.Now(), hangUps: s.hangUps, passedTest: s.passedTest}
	}
	s.hangUps++
	test := c.pendingOf(t.seq)
	s.testFailed = t.isTest && test != nil
	if s.testFailed {
		test.failedTests = min(test.failedTests, math.MaxUint8-1) + 1
	}
	if t.seq != x.LSN {
		return false
	}
	s.strikes++
	isBlamed := qos.BlamesMessage(code) && c.stats.Sent == t.sent // a message with QoS 0 could be meant, too
	isNetwork := c.conn.version >= packet.V5 && !code.Failed()
	if !c.isAtFault(x.Msg, isBlamed, isNetwork) {
		return t.hasFirstPass
	}
	err = fmt.Errorf("publish %d bytes to %.200q: %w: %w", len(x.Msg.Payload()), x.Msg.Topic(), ErrUndeliverable, err)
	c.snd.Drop(id)
	c.stats.Dropped++
	c.complete(s.seq, Receipt{}, err)
	*s = suspicion{hangUps: s.hangUps, passedTest: s.passedTest} // the next message may be of the same kind
	return true
}

// hangUpCode reports whether a message can be the cause of err, and returns the code of the server's DISCONNECT, if
// any.
func hangUpCode(err error) (code packet.Reason, isHangUp bool) {
	if r, ok := errors.AsType[*ReasonError](err); ok {
		return r.Code, !qos.ExcusesMessage(r.Code)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return 0, false
	}
	return 0, err != ErrKeepAlive && err != errNewWill
}

// isAtFault reports whether the evidence suffices to end the suspect p; mu is held.
func (c *Client) isAtFault(p *packet.Publish, isBlamed, isNetwork bool) bool {
	s := &c.suspicion
	switch {
	case s.strikes < enoughStrikes:
		return false
	case isBlamed || bytes.ContainsFunc(p.Topic(), isDisallowed):
		return true
	case isNetwork:
		return false
	case c.familiar.has(p):
		return c.pendingOf(s.seq).isUndercut && s.strikes >= strikesAfterTest
	case s.strikes < strikesAfterTest:
		return false
	case s.isOvertaken() && c.familiar.isTooLarge(p):
		return time.Since(s.since) >= minSuspicion
	}
	return time.Since(s.since) >= longSuspicion && (s.isOvertaken() || c.onlyLargeMessagesBlockCalls())
}

// onlyLargeMessagesBlockCalls reports whether no test message can be expected, because a call waits for each message
// and all of them may be too large; mu is held.
func (c *Client) onlyLargeMessagesBlockCalls() bool {
	for _, x := range c.snd.Unacked {
		if x.Msg != nil && !c.familiar.isTooLarge(x.Msg) {
			return false
		}
	}
	return c.backlog.callers >= c.snd.Live()+c.snd.Queued()
}

// isDisallowed reports whether a receiver may treat a string with this character as malformed; see section 1.5.4 of
// MQTT 5.0.
func isDisallowed(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r)
}
