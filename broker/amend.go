package broker

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// An amendment is a request to add or remove a subscription on a client's behalf.
//
// Only the owner of a session may change the session. So if the client is connected, its event loop handles the
// amendment like a SUBSCRIBE or UNSUBSCRIBE. amend_absent.go covers clients that are not connected.
type amendment struct {
	clientID, filter string
	qos              packet.QoS
	remove           bool
	create           bool   // create the session if it does not exist
	user             string // if not empty, the session must belong to this user
}

// amendCall is an amendment that waits for the loop of a connection.
type amendCall struct {
	amendment
	result chan error // buffered
}

const (
	amendPause = 5 * time.Millisecond
	// amendTimeout limits how long an amendment is retried after errAmendAgain.
	amendTimeout = 5 * time.Second

	retainedIfNew packet.SubOptions = 1 << 4 // Retain Handling 1
	retainedBits  packet.SubOptions = 3 << 4
)

// errAmendAgain means that a subscription change cannot be applied now and should be retried. Either the session has a
// new owner, or the Authorizer has not answered yet.
var errAmendAgain = errors.New("the session is busy, or its client has moved to another node")

func (p forProgram) Subscribe(ctx context.Context, clientID, filter string, q packet.QoS, user string, create bool) error {
	return p.b.amend(ctx, amendment{clientID: clientID, filter: filter, qos: q, user: user, create: create})
}

func (p forProgram) Unsubscribe(ctx context.Context, clientID, filter string) error {
	return p.b.amend(ctx, amendment{clientID: clientID, filter: filter, remove: true})
}

func (b *Broker) amend(ctx context.Context, a amendment) error {
	if _, err := topic.ParseFilter(a.filter); err != nil {
		return &packet.Error{Code: packet.TopicFilterInvalid, Text: err.Error()}
	}
	if id := a.clientID; id == "" || !isProtocolText(id) || !isProtocolText(a.user) {
		return &packet.Error{Code: packet.ClientIdentifierNotValid, Text: "no client can have this identifier and user name"}
	}
	if isReservedID(a.clientID) || b.forwards.MaxQueued(a.clientID) > 0 || b.directory.isForward(a.clientID) {
		return &packet.Error{Code: packet.ClientIdentifierNotValid, Text: "the client identifier belongs to the broker"}
	}
	for end := time.Now().Add(amendTimeout); ; time.Sleep(amendPause) {
		var err error
		if c := b.registry.connected(a.clientID); c != nil {
			err = b.amendConnected(ctx, c, a)
		} else {
			err = b.amendAbsent(a)
		}
		switch {
		case err != errAmendAgain:
			return err
		case ctx.Err() != nil, time.Now().After(end):
			return &packet.Error{Code: packet.ServerBusy, Text: err.Error()}
		}
	}
}

// isProtocolText reports whether s is a valid MQTT string. [MQTT-1.5.4-1], [MQTT-1.5.4-2]
func isProtocolText(s string) bool {
	return len(s) < 1<<16 && utf8.ValidString(s) && !strings.Contains(s, "\x00")
}

func (b *Broker) amendConnected(ctx context.Context, c *conn, a amendment) error {
	call := &amendCall{a, make(chan error, 1)}
	if _, taken := b.amendments.LoadOrStore(c, call); taken {
		return errAmendAgain
	}
	defer b.amendments.CompareAndDelete(c, call)
	c.signal(sigAmend)
	tick := time.NewTicker(amendPause)
	defer tick.Stop()
	for b.registry.connected(a.clientID) == c || len(call.result) > 0 { // a connection that ends does not answer
		select {
		case err := <-call.result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return errAmendAgain
}

// onAmendment applies the pending amendment for this connection, if there is one.
func (c *conn) onAmendment(w *worker) error {
	v, ok := c.b.amendments.LoadAndDelete(c)
	if !ok {
		return nil
	}
	a := v.(*amendCall)
	codes, refusal, err := c.beginAmendment(w, a.amendment)
	switch {
	case err != nil:
		return err
	case refusal != nil:
		a.result <- refusal
		return nil
	}
	// Calls complete in order, so this empty call waits until the amendment is stored.
	return c.callStore(w, func(uint64) bool { return true }, func(*worker, error) error {
		if len(codes) > 0 && codes[0].Failed() {
			a.result <- &packet.Error{Code: packet.UnspecifiedError, Text: "the subscription cannot be stored"}
		} else {
			a.result <- nil
		}
		return nil
	})
}

// beginAmendment checks an amendment and passes it to the store. For a new subscription, codes holds the result once
// the store has finished. refusal says why the amendment was not accepted. If err is not nil, the connection must end.
func (c *conn) beginAmendment(w *worker, a amendment) (codes []packet.Reason, refusal, err error) {
	if c.state != stOnline {
		return nil, errAmendAgain, nil
	}
	s := c.s
	if !s.durable() || s.expiry.Load() == 0 {
		const text = "only durable sessions can be changed, and this one is clean: change the client's access rules, or disconnect it"
		return nil, &packet.Error{Code: packet.ImplementationSpecificError, Text: text}, nil
	}
	if refusal = a.checkUser(c.sharedClient()); refusal != nil {
		return nil, refusal, nil
	}
	old := s.subs.Find(a.filter)
	if a.remove {
		if old == nil && !s.isSuspended(a.filter) {
			return nil, a.refusal(packet.NoSubscriptionExisted, ""), nil
		}
		return nil, nil, c.unsubscribe(w, &packet.Unsubscribe{Filters: []string{a.filter}})
	}
	sub := a.subscription(old)
	p := &packet.Subscribe{SubID: sub.ID, Filters: []packet.Subscription{{Filter: a.filter, Options: sub.Options}}}
	if s.bridge {
		asBridge(p.Filters)
	}
	f := &p.Filters[0]
	rules := w.rulesEpoch()
	code, access := c.maySubscribe(w, f, nil)
	switch {
	case access.decision == Later:
		return nil, errAmendAgain, nil
	case code.Failed():
		return nil, a.refusal(code, access.rule), nil
	}
	codes = []packet.Reason{code}
	return codes, nil, c.storeSubscriptions(w, p, codes, []store.Sub{c.subToStore(f, p.SubID)}, rules)
}

// subscription builds the subscription that the amendment requests. The parameter old is the existing subscription with
// the same filter, or nil. The result inherits its identifier and its options, except for the QoS and Retain Handling.
func (a *amendment) subscription(old *sess.Subscription) store.Sub {
	sub := store.Sub{Filter: a.filter, Options: retainedIfNew | packet.SubOptions(a.qos)}
	if old != nil {
		sub.ID = old.ID
		sub.Options |= withGrantedQoS(old.Options, 0) &^ retainedBits
	}
	return sub
}

func (a *amendment) checkUser(who *Client) error {
	if a.user != "" && a.user != who.Username {
		return &packet.Error{Code: packet.ImplementationSpecificError, Text: otherUsersSession}
	}
	return nil
}

// refusal returns an error that explains why the amendment was refused with the given reason code.
func (a *amendment) refusal(code packet.Reason, rule string) error {
	text := "the broker has no shared subscriptions"
	switch code {
	case packet.NoSubscriptionExisted:
		text = "the session has no subscription to " + strconv.Quote(a.filter)
	case packet.NotAuthorized:
		text = "the client may not subscribe to " + strconv.Quote(a.filter) + ", by " + ruleName(rule)
	case packet.ServerBusy:
		text = unavailableError(rule).Error()
	case packet.TopicFilterInvalid:
		text = "the filter has more levels than max_topic_levels allows"
	case packet.QuotaExceeded:
		text = "the session has as many subscriptions as max_subscriptions allows"
	}
	return &packet.Error{Code: code, Text: text}
}
