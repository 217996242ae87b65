package broker

import (
	"cmp"
	"errors"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// From the first Later on, a check of a session's subscriptions only collects its questions. This file asks them one
// after the other, and keeps the answers. The check then begins again, and ends even if the Authorizer remembers
// nothing.

// keptAnswers are the answers since the first Later of a check.
type keptAnswers struct {
	rules   uint32 // the epoch of the access rules
	answers map[filterQuestion]accessAnswer
	open    []filterQuestion // the Authorizer is working on the first
}

type filterQuestion struct {
	filter  string // without $share and the share name
	qos     packet.QoS
	recheck bool
}

// currentAnswers returns the answers of the current check, or nil if none were given under the present rules.
func (c *conn) currentAnswers(rules uint32) *keptAnswers {
	if c.calls == nil || c.calls.kept == nil || c.calls.kept.rules != rules {
		return nil
	}
	return c.calls.kept
}

// askFilter asks the Authorizer whether the client may subscribe to a filter, unless the current check has the answer.
// After Later, the caller passes its other questions, and then pauses. It resumes with askOpenQuestions, and ends the
// check with forgetAnswers.
func (c *conn) askFilter(w *worker, question filterQuestion, done func()) accessAnswer {
	rules := w.rulesEpoch()
	kept := c.currentAnswers(rules)
	if kept != nil {
		if answer, known := kept.answers[question]; known {
			return answer
		}
	}
	answer := accessAnswer{decision: Later}
	if kept == nil || len(kept.open) == 0 {
		answer = w.authorize(question.request(c), done)
	}
	switch {
	case answer.decision == Later && kept == nil:
		c.ensureCalls().kept = &keptAnswers{rules, map[filterQuestion]accessAnswer{}, []filterQuestion{question}}
	case answer.decision == Later:
		kept.open = append(kept.open, question)
	case kept != nil:
		kept.answers[question] = answer
	}
	return answer
}

func (q filterQuestion) request(c *conn) AccessRequest {
	return AccessRequest{Client: c.sharedClient(), Action: Subscribe, Topic: q.filter, QoS: q.qos, Recheck: q.recheck}
}

// askOpenQuestions continues with the questions that a check has collected. It returns transport.ErrPaused if an answer
// is still missing.
func (c *conn) askOpenQuestions(w *worker, done func()) error {
	kept := c.currentAnswers(w.rulesEpoch())
	for kept != nil && len(kept.open) > 0 {
		answer := w.authorize(kept.open[0].request(c), done)
		if answer.decision == Later {
			return transport.ErrPaused
		}
		kept.answers[kept.open[0]] = answer
		kept.open = kept.open[1:]
		if answer.decision == Unavailable { // the check decides whether to go on
			kept.open = nil
		}
		c.io.RestartConnectTimeout(w.turn)
	}
	return nil
}

// askFilters asks all questions, and returns their answers. The error is as for accessAnswer.undecided.
func (c *conn) askFilters(w *worker, questions []filterQuestion, done func()) (answers []accessAnswer, err error) {
	for _, question := range questions {
		answer := c.askFilter(w, question, done)
		if answer.decision == Unavailable {
			return nil, answer.undecided()
		}
		answers = append(answers, answer)
		err = cmp.Or(err, answer.undecided())
	}
	return answers, err
}

// questionAbout returns the question whether a client may have a stored subscription.
func questionAbout(filter string, o packet.SubOptions) filterQuestion {
	f, _ := topic.ParseFilter(filter) // it has been parsed before
	return filterQuestion{filter: f.Filter, qos: o.QoS()}
}

func (c *conn) forgetAnswers() {
	if c.calls != nil {
		c.calls.kept = nil
	}
}

// unavailableError is the decision Unavailable, with its cause.
type unavailableError string

// textUnavailable is all that a client learns about the cause.
const textUnavailable = event.AccessUnavailable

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
	if err == transport.ErrPaused && c.evicted() { // the newer connection must not wait for a long check
		return c.refuseConnect(w, packet.ServerUnavailable, "the client has connected again while its subscriptions were checked")
	}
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
	done := c.sharedClient().authorizerDone
	if err := c.askOpenQuestions(w, done); err != nil {
		return c.pauseOrRefuse(w, err)
	}
	var questions []filterQuestion
	for _, x := range c.b.shape.subscriptionsIfWillWaits(s) {
		questions = append(questions, questionAbout(x.Filter, x.Options))
	}
	_, err := c.askFilters(w, questions, done)
	return c.pauseOrRefuse(w, err)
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
