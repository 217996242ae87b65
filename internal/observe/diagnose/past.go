package diagnose

import (
	"net/netip"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

// clientPast is the recent history of one client.
type clientPast struct {
	id          string
	activities  int               // that the broker remembers, without messages
	connections []connection      // the oldest first, like filters
	filters     []broker.Activity // subscriptions that began or ended
	requests    []broker.Activity // its SUBSCRIBEs, also repeated ones
	failures    []recent.Ending   // see Facts.Failures

	forgotClients bool // see Facts.ForgotClients
	silentNode    bool // a node did not answer
}

// connection holds the activities that began and ended a connection. Either is nil if the broker has forgotten it. end
// is also nil while the connection is open.
type connection struct{ begin, end *broker.Activity }

func pastOf(id string, f *Facts) *clientPast {
	h := &clientPast{id: id, failures: f.Failures, forgotClients: f.ForgotClients, silentNode: len(f.Silent) > 0}
	for i := range f.Activities {
		a := &f.Activities[i]
		if !same(a.ClientID, id) || a.Kind == broker.MessagePublished {
			continue
		}
		h.activities++
		switch a.Kind {
		case broker.ClientConnected:
			h.connections = append(h.connections, connection{begin: a})
		case broker.ClientDisconnected:
			h.end(a)
		case broker.ClientSubscribed:
			h.filters = append(h.filters, *a)
			h.requests = append(h.requests, *a)
		case broker.ClientResubscribed:
			h.requests = append(h.requests, *a)
		case broker.ClientUnsubscribed:
			h.filters = append(h.filters, *a)
		}
	}
	return h
}

// end records the disconnection a. It finds the matching open connection by its address, because in a cluster the
// client's next connection may begin before the previous one ends.
func (h *clientPast) end(a *broker.Activity) {
	for i, c := range slices.Backward(h.connections) {
		if c.end == nil && c.begin.Address == a.Address {
			h.connections[i].end = a
			return
		}
	}
	h.connections = append(h.connections, connection{end: a})
}

// last returns the last connection, or a zero one.
func (h *clientPast) last() connection {
	if len(h.connections) == 0 {
		return connection{}
	}
	return h.connections[len(h.connections)-1]
}

// holder returns the peer that holds the client identifier, or held it last.
func (h *clientPast) holder() judge.Holder {
	last := h.last()
	if last.begin == nil {
		return judge.Holder{}
	}
	peer := cause.Peer{User: last.begin.Username, Address: last.begin.Address}
	return judge.Holder{Peer: peer, Connected: last.end == nil, Admitted: last.begin.At}
}

// sleeps reports whether the client's last broken connection looks like that of a device that sleeps.
func (h *clientPast) sleeps() bool {
	ofOthers := func(x recent.Ending) bool { return x.Refused || x.ClientID != h.id }
	return judge.EndedInSleep(slices.DeleteFunc(slices.Clone(h.failures), ofOthers))
}

// guessAt returns the usual cause of the disconnection end, or "".
func (h *clientPast) guessAt(end *broker.Activity) string {
	c := h.causeOf(end)
	if c.Kind.Vanished() && h.sleeps() {
		return cause.Words{Usually: judge.SleepGuess}.Guess()
	}
	return c.Words().Guess()
}

// willOf returns the connection whose will was the message m. ok is false if m may be an ordinary message.
func (h *clientPast) willOf(m *broker.Activity) (c connection, ok bool) {
	for _, c := range slices.Backward(h.connections) {
		if c.begin != nil && c.begin.At.Before(m.At) {
			return c, c.begin.Topic == m.Topic && c.end != nil && c.end.Code != packet.Success && !m.At.Before(c.end.At)
		}
	}
	return connection{}, false
}

func (h *clientPast) causeOf(end *broker.Activity) cause.Cause { return causeOf(end, h.failures) }

// causeOf returns the cause of the disconnection end, which it looks up in the list of failures. The result has no Kind
// if the connection ended normally, or if the broker has forgotten the failure.
func causeOf(end *broker.Activity, failures []recent.Ending) cause.Cause {
	for i := range failures {
		if x := &failures[i]; !x.Refused && x.Address == end.Address && x.Code == end.Code && same(end.ClientID, x.ClientID) {
			return x.Cause
		}
	}
	return cause.Cause{Code: end.Code, Text: end.Text}
}

// ends returns the client's disconnections for which f returns true, oldest first. It ignores disconnections before the
// given time.
func (h *clientPast) ends(since time.Time, f func(*broker.Activity) bool) (all []*broker.Activity) {
	for _, c := range h.connections {
		if c.end != nil && !c.end.At.Before(since) && f(c.end) {
			all = append(all, c.end)
		}
	}
	return all
}

// endBefore returns the disconnection that left the client offline at the given time. It returns nil if the client is
// not known to have been offline then.
func (h *clientPast) endBefore(at time.Time) *broker.Activity {
	for _, c := range slices.Backward(h.connections) {
		if c.end != nil && c.end.At.Before(at) {
			return c.end
		}
		if c.begin == nil || c.begin.At.Before(at) {
			break
		}
	}
	return nil
}

// sessionBegin returns the connection that began the client's latest session, or nil if the broker has forgotten it.
func (h *clientPast) sessionBegin() *broker.Activity {
	for _, c := range slices.Backward(h.connections) {
		if c.begin != nil && !c.begin.Resumed {
			return c.begin
		}
	}
	return nil
}

// sessionEnd locates the end of the session that existed at the given time. last is the final disconnection of that
// session, and next is the connection that began the following session. Either may be nil.
func (h *clientPast) sessionEnd(existed time.Time) (last, next *broker.Activity) {
	for _, c := range h.connections {
		if c.begin != nil && !c.begin.Resumed && c.begin.At.After(existed) {
			return last, c.begin
		}
		last = c.end
	}
	return last, nil
}

// flags returns the command-line flags that identify this client to `myelin ctl user explain`. They include the user
// name, if known, so that the command also works while the client is offline.
func (h *clientPast) flags() string {
	text := " --client " + phrase.ShellWord(h.id)
	if begin := h.last().begin; begin != nil && begin.Username != "" {
		text += " --user " + phrase.ShellWord(begin.Username)
	}
	return text
}

func anyEnd(*broker.Activity) bool { return true }

func isTakeover(end *broker.Activity) bool { return end.Code == packet.SessionTakenOver }

// isEndedByBroker reports whether the broker has ended a connection because of the client, or on an operator's order.
func isEndedByBroker(end *broker.Activity) bool {
	switch end.Code {
	case packet.SessionTakenOver, packet.ServerShuttingDown, packet.UseAnotherServer, packet.ServerMoved, packet.UnspecifiedError:
		return false
	}
	return end.Code.Failed()
}

// howEnded describes a disconnection, as a phrase that completes "its connection ...".
func howEnded(end *broker.Activity) string {
	switch end.Code {
	case packet.Success:
		return "ended with a DISCONNECT"
	case packet.UnspecifiedError:
		return "dropped (" + end.Text + ")"
	}
	return "ended with " + codeAndText(end.Code, end.Text)
}

// host returns an address without its port, which changes with each connection.
func host(address string) string {
	if a, err := netip.ParseAddrPort(address); err == nil {
		return a.Addr().String()
	}
	return "a Unix socket"
}
