package broker

import (
	"errors"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// A check of a session's subscriptions begins again after each Later. This file keeps the answers of such a check, so
// that it ends even if the Authorizer remembers nothing.

// keptAnswers are the answers since the first Later of a check.
type keptAnswers struct {
	rules   uint32 // the epoch of the access rules
	answers map[filterQuestion]accessAnswer
}

type filterQuestion struct {
	filter  string // without $share and the share name
	qos     packet.QoS
	recheck bool
}

// askFilter asks the Authorizer whether the client may subscribe to a filter, unless the current check has the answer.
// The caller ends the check with forgetAnswers.
func (c *conn) askFilter(w *worker, question filterQuestion, done func()) accessAnswer {
	rules := w.rulesEpoch()
	var kept map[filterQuestion]accessAnswer
	if c.calls != nil && c.calls.kept != nil && c.calls.kept.rules == rules {
		kept = c.calls.kept.answers
	}
	if answer, known := kept[question]; known {
		return answer
	}
	q := AccessRequest{Client: c.sharedClient(), Action: Subscribe, Topic: question.filter, QoS: question.qos, Recheck: question.recheck}
	answer := w.authorize(q, done)
	switch {
	case answer.decision == Later && kept == nil:
		c.ensureCalls().kept = &keptAnswers{rules, map[filterQuestion]accessAnswer{}}
	case answer.decision != Later && kept != nil:
		kept[question] = answer
	}
	return answer
}

func (c *conn) forgetAnswers() {
	if c.calls != nil {
		c.calls.kept = nil
	}
}

// unavailableError is the decision Unavailable, with its cause.
type unavailableError string

// textUnavailable is all that a client learns about the cause.
const textUnavailable = "access cannot be checked now"

func (e unavailableError) Error() string {
	if e == "" {
		return textUnavailable
	}
	return textUnavailable + ": " + string(e)
}

// undecided returns transport.ErrPaused for Later, an unavailableError for Unavailable, and otherwise nil.
func (a accessAnswer) undecided() error {
	switch a.decision {
	case Later:
		return transport.ErrPaused
	case Unavailable:
		return unavailableError(a.rule)
	}
	return nil
}

// endUnavailable ends or refuses a connection because the Authorizer cannot decide.
func (c *conn) endUnavailable(w *worker, cause error) error {
	if c.state != stOnline {
		return c.refuseConnectFor(w, packet.ServerUnavailable, textUnavailable, cause.Error())
	}
	c.logEnd("connection ended", packet.ServerBusy, cause.Error())
	err := c.disconnect(w, packet.ServerBusy, textUnavailable)
	if closed, ok := errors.AsType[*closeError](err); ok && closed.code == packet.ServerBusy {
		closed.details = cause.Error()
	}
	return err
}

// pauseOrRefuse applies a result of undecided to a CONNECT.
func (c *conn) pauseOrRefuse(w *worker, err error) error {
	if err == nil || err == transport.ErrPaused {
		return err
	}
	return c.endUnavailable(w, err)
}

// authorizeSession checks the subscriptions and the unacknowledged messages of a session before the CONNACK.
func (c *conn) authorizeSession(w *worker, s *session) error {
	done := c.sharedClient().authorizerDone
	err := c.reauthorizeSubscriptions(w, s, false, done)
	if err == nil {
		err = c.authorizeResends(w, s, done)
	}
	return c.pauseOrRefuse(w, err)
}

// askBeforeClaim asks early about the subscriptions of a session with a delayed will. Claiming the session cancels
// that will, so a refusal afterwards would lose the will of a client that stays away.
func (c *conn) askBeforeClaim(w *worker, s *session) error {
	if w.opts.Authorizer == nil || c.connect.CleanStart {
		return nil
	}
	for _, x := range c.b.shape.subscriptionsIfWillWaits(s) {
		f, _ := topic.ParseFilter(x.Filter) // it has been parsed before
		answer := c.askFilter(w, filterQuestion{filter: f.Filter, qos: x.Options.QoS()}, c.sharedClient().authorizerDone)
		if err := answer.undecided(); err != nil {
			return c.pauseOrRefuse(w, err)
		}
	}
	return nil
}

func (single) subscriptionsIfWillWaits(s *session) (all []store.Sub) {
	if s.lastWill() == nil {
		return nil
	}
	for _, x := range slices.Concat(s.subs.All(), s.suspendedInOrder()) {
		all = append(all, storedSub(&x, false))
	}
	return all
}

func (x node) subscriptionsIfWillWaits(s *session) []store.Sub {
	if stored, _ := x.b.cluster.Session(s.ClientID()); stored.Will == nil || stored.Will.Delay == 0 {
		return nil
	}
	return x.b.cluster.Subscriptions(s.ClientID())
}
