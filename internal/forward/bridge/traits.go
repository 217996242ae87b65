package bridge

// Some brokers close the connection at each message that is retained or has QoS 2, whatever its topic. With MQTT 3.1.1,
// they cannot announce that. So the bridge notes which of these traits the far end has accepted. The others choose
// test messages and hints, and shorten the search for the next bad message; see doubt.go.

import (
	"errors"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// traits is a set of features of an outgoing message.
type traits uint8

const (
	withRetain traits = 1 << iota
	withQoS2          // only with MQTT 3.1.1
)

const (
	qos2Hint   = "if the remote broker does not support QoS 2, give each rule `qos: 1`"
	retainHint = "if the remote broker does not allow retained messages, set `retain: false`"
)

// maxFailedSetups is the number of connections that may end at a subscription with QoS 2, before one tries QoS 1.
const maxFailedSetups = 3

func (f *flow) traitsOf(t *transfer) (all traits) {
	if t.Retain() && f.to.retains {
		all |= withRetain
	}
	if t.QoS() == 2 && f.to.mayLackQoS2() {
		all |= withQoS2
	}
	return all
}

// mayLackQoS2 reports whether the bridge uses QoS 2 although the broker has not said that it supports it.
func (p *peer) mayLackQoS2() bool { return p.version < packet.V5 && p.maxQoS == 2 }

// explainTraits adds a hint to err if the far end has ended the connection at a trait that it has never accepted.
func (l *Link) explainTraits(out *flow, err error) error {
	var pending traits
	for _, t := range out.unanswered {
		pending |= out.traitsOf(t)
	}
	if len(out.released) > 0 && out.to.mayLackQoS2() {
		pending |= withQoS2
	}
	pending &^= l.doubt.goodTraits

	var hints []string
	if pending&withQoS2 != 0 {
		hints = append(hints, qos2Hint)
	}
	if pending&withRetain != 0 && l.leaf == nil {
		hints = append(hints, retainHint)
	}
	if len(hints) == 0 || !blamesMessage(err, out.to) {
		return err
	}
	return fault.WithHint(err, strings.Join(hints, "; "))
}

// usualQoS returns the QoS of the subscriptions whose rules have none. A SUBSCRIBE cannot be set aside like a message,
// so a far end that keeps hanging up at QoS 2 is asked for QoS 1 in between.
func (l *Link) usualQoS() packet.QoS {
	if l.failedSetups == maxFailedSetups {
		return 1
	}
	return 2
}

// noteSetup records the result of pair, and returns its error with a hint.
func (l *Link) noteSetup(remote *peer, err error) error {
	switch {
	case err != nil && remote.mayLackQoS2() && (blamesMessage(err, remote) || errors.Is(err, errWithheld)):
		l.failedSetups = (l.failedSetups + 1) % (maxFailedSetups + 1)
		return fault.WithHint(err, qos2Hint)
	case err == nil && l.usualQoS() == 1:
		l.q.Suspect(fault.New(l.farEnd+" does not answer a subscription with QoS 2, so incoming messages have QoS 1", qos2Hint))
	}
	l.failedSetups = 0
	return err
}
