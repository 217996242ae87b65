package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// subscribed is a subscription and its handler.
type subscribed struct {
	s     Subscription
	name  string // the filter without $share/NAME/
	group *group
	// refusals counts the renewals that have failed in a row. While it is above 0, the server lacks the subscription.
	refusals int
	// homes names the sessions that have granted the subscription; see locateSession.
	homes []string
}

// group contains the subscriptions of one call, which share a Subscription Identifier.
type group struct {
	id    uint32
	h     Handler
	names []string // the filters without $share/NAME/
	// responses is set if h passes responses to Request. It does not block, so the reader can call it.
	responses bool
	// identified is set once a message has come with the identifier; see lastMessage.
	identified bool
}

// maxSubID is the maximum Subscription Identifier. [MQTT-3.8.2.1.2]
const maxSubID = 268_435_455

// call is a SUBSCRIBE or UNSUBSCRIBE that the server has not answered yet.
type call struct {
	kind    packet.Type
	id      uint16 // 0 if not sent on this connection
	group   *group // for SUBSCRIBE
	subs    []Subscription
	filters []string
	renews  bool // sent by the client itself after a reconnect

	done  chan struct{} // closed when the call ends
	codes []packet.Reason
	err   error
}

func (x *call) end(err error) {
	x.err = err
	close(x.done)
}

// Subscribe subscribes and waits for the SUBACK. It then passes matching messages to h. All subscriptions are sent in
// one packet unless Options.MaxFilters is set.
//
// The result contains the server's reason code for each subscription: the granted QoS or an error. If any subscription
// was refused, the error is a *SubscribeError, and the accepted subscriptions remain active. An existing subscription
// with the same filter is replaced. If the client is not connected, Subscribe waits until it is. The client subscribes
// again if the server has lost the session, or if it connects to another server in Options.Servers that may lack the
// subscription. If the server then refuses, the client logs the refusal and retries with backoff.
//
// In a resumed session h also gets the matching messages that arrived before the call; see Options.OnMessage.
func (c *Client) Subscribe(ctx context.Context, h Handler, subs ...Subscription) ([]packet.Reason, error) {
	if h == nil || len(subs) == 0 {
		return nil, errors.New("subscribe: a handler and at least one topic filter are required")
	}
	x := &call{kind: packet.SUBSCRIBE, subs: slices.Clone(subs), group: &group{h: h}, done: make(chan struct{})}
	for _, s := range subs {
		f, err := topic.ParseFilter(s.Filter)
		if err != nil {
			return nil, fmt.Errorf("subscribe to %q: %w", s.Filter, err)
		}
		outOfRange := s.QoS > 2 || s.RetainHandling > 2 || s.ID > maxSubID
		sharedNoLocal := f.Shared() && s.NoLocal // [MQTT-3.8.3-4]
		if outOfRange || sharedNoLocal || s.ID != subs[0].ID {
			return nil, fmt.Errorf("subscribe to %q: invalid subscription options", s.Filter)
		}
		x.group.names = append(x.group.names, f.Filter)
		x.filters = append(x.filters, s.Filter)
	}
	return c.askInParts(ctx, x)
}

// Unsubscribe removes subscriptions and waits for the UNSUBACK. Handlers may still receive messages that arrived
// earlier. Matching messages that have no handler are discarded.
func (c *Client) Unsubscribe(ctx context.Context, filters ...string) error {
	if len(filters) == 0 {
		return errors.New("unsubscribe: at least one topic filter is required")
	}
	for _, f := range filters {
		if _, err := topic.ParseFilter(f); err != nil {
			return fmt.Errorf("unsubscribe from %q: %w", f, err)
		}
	}
	_, err := c.ask(ctx, &call{kind: packet.UNSUBSCRIBE, filters: slices.Clone(filters), done: make(chan struct{})})
	return err
}

// ask sends a SUBSCRIBE or UNSUBSCRIBE as soon as there is a connection, and waits for the server's reason codes.
func (c *Client) ask(ctx context.Context, x *call) ([]packet.Reason, error) {
	c.mu.Lock()
	err := c.startCall(x)
	c.mu.Unlock()
	if err != nil {
		return nil, err
	}
	codes, err := c.awaitCall(ctx, x)
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.id == 0 { // not sent yet: forget it
		c.calls = slices.DeleteFunc(c.calls, func(y *call) bool { return y == x })
	}
	return codes, err
}

// startCall sends a call as soon as there is a connection; mu is held.
func (c *Client) startCall(x *call) error {
	if c.ended || c.leaving {
		return c.closedError()
	}
	if x.group != nil && x.group.id == 0 { // later parts of a call already have the identifier
		if err := c.identify(x); err != nil {
			return err
		}
	}
	c.calls = append(c.calls, x)
	if c.conn != nil {
		c.sendCall(c.conn, x)
	}
	return nil
}

// awaitCall waits for the server's reason codes. Several goroutines may wait for one call.
func (c *Client) awaitCall(ctx context.Context, x *call) ([]packet.Reason, error) {
	jam := c.beginWait()
	defer c.endWait()
	cause := ErrInboxFull
	select {
	case <-x.done:
		return x.codes, x.err
	case <-jam:
	case <-ctx.Done():
		cause = context.Cause(ctx)
	}
	return nil, fmt.Errorf("wait for the answer to %s: %w", x.kind, cause)
}

// identify assigns the Subscription Identifier of a SUBSCRIBE; mu is held.
func (c *Client) identify(x *call) error {
	if x.group.id = x.subs[0].ID; x.group.id == 0 {
		for x.group.id == 0 || c.groups[x.group.id] != nil {
			c.lastSub = c.lastSub%maxSubID + 1
			x.group.id = c.lastSub
		}
		return nil
	}
	other := func(name string) bool { return !slices.Contains(x.group.names, name) }
	if g := c.groups[x.group.id]; g != nil && slices.ContainsFunc(g.names, other) {
		return fmt.Errorf("subscribe: the subscription identifier %d is already in use", x.group.id)
	}
	return nil
}

// sendCall sends a call, or ends it with an error if the server does not support it; mu is held.
func (c *Client) sendCall(conn *connection, x *call) {
	err := x.allowed(conn)
	if err == nil {
		c.skipUsedIDs()
		if x.id = c.snd.Skip(); x.id == 0 {
			err = errors.New("no packet identifier is free")
		}
	}
	var p packet.Packet
	if err == nil {
		p = x.packet(conn, &c.o)
		if n := p.Length(conn.version); n > packet.MaxSize || (conn.maxPacket > 0 && n > int(conn.maxPacket)) {
			err = ErrTooLong
		}
	}
	if err != nil {
		c.endCall(x, fmt.Errorf("send %s: %w", x.kind, err))
		return
	}
	if c.sent == nil {
		c.sent = make(map[uint16]*call)
	}
	c.sent[x.id] = x
	if x.kind == packet.SUBSCRIBE {
		c.warnOfIgnoredOptions(conn, x)
		c.subscribe(x) // messages may arrive before the SUBACK [MQTT-3.8.4-2]
	} else {
		c.decline(x.filters)
	}
	c.reviewUnclaimed()
	c.sendPacket(p)
}

// warnOfIgnoredOptions logs the options of MQTT 5.0 that a SUBSCRIBE loses because the client has fallen back to 3.1.1.
func (c *Client) warnOfIgnoredOptions(conn *connection, x *call) {
	if conn.version >= packet.V5 || c.o.Version != 0 || x.renews || x.group.responses {
		return
	}
	for _, s := range x.subs {
		if s.NoLocal || s.RetainAsPublished || s.RetainHandling != 0 {
			c.warn(false, "the server lacks MQTT 5.0, so NoLocal, RetainAsPublished and RetainHandling have no effect",
				"server", conn.server, "filter", s.Filter)
		}
	}
}

func (x *call) packet(conn *connection, o *Options) packet.Packet {
	if x.kind == packet.UNSUBSCRIBE {
		return &packet.Unsubscribe{ID: x.id, Filters: x.filters, User: o.UnsubscribeUser}
	}
	p := &packet.Subscribe{ID: x.id, User: o.SubscribeUser}
	if a := conn.ack.SubIDAvailable; conn.version >= packet.V5 && (a == nil || *a) {
		p.SubID = x.group.id
	}
	for _, s := range x.subs {
		o := packet.SubOptions(s.QoS)
		if conn.version >= packet.V5 {
			if s.NoLocal {
				o |= packet.NoLocal
			}
			if s.RetainAsPublished {
				o |= packet.RetainAsPublished
			}
			o |= packet.SubOptions(s.RetainHandling) << packet.RetainHandlingShift
		}
		p.Filters = append(p.Filters, packet.Subscription{Filter: s.Filter, Options: o})
	}
	return p
}

// allowed checks a call against the features in the server's CONNACK.
func (x *call) allowed(conn *connection) error {
	no := func(p *bool) bool { return p != nil && !*p }
	for _, f := range x.filters {
		p, _ := topic.ParseFilter(f)
		lacksShared := p.Shared() && no(conn.ack.SharedAvailable)
		lacksWildcards := p.Wildcard() && no(conn.ack.WildcardAvailable)
		if x.kind == packet.SUBSCRIBE && (lacksShared || lacksWildcards) {
			return fmt.Errorf("%q: %w", f, ErrUnsupported)
		}
	}
	return nil
}

// endCall completes a call; mu is held.
func (c *Client) endCall(x *call, err error) {
	c.calls = slices.DeleteFunc(c.calls, func(y *call) bool { return y == x })
	delete(c.sent, x.id)
	if x.renews {
		c.endRenewal(x, err)
	}
	x.end(err)
}

// subscribe registers the handler for the filters of a call; mu is held.
func (c *Client) subscribe(x *call) {
	c.routes = routes{}
	if c.filters == nil {
		c.filters = make(map[string]*subscribed)
		c.groups = make(map[uint32]*group)
	}
	c.groups[x.group.id] = x.group
	c.last.overlaps = c.last.overlaps || len(c.groups) > 1
	for _, s := range x.subs {
		if c.filters[s.Filter] != nil && c.filters[s.Filter].group == x.group {
			continue
		}
		c.unsubscribe(s.Filter)
		p, _ := topic.ParseFilter(s.Filter) // already validated
		f := &subscribed{s: s, name: p.Filter, group: x.group}
		if !slices.Contains(x.group.names, f.name) { // a reconnect between two parts may have removed it
			x.group.names = append(x.group.names, f.name)
		}
		c.filters[s.Filter] = f
		all, _ := c.tree.Get(f.name)
		c.tree.Set(f.name, append(slices.Clip(all), f))
	}
}

// unsubscribe removes the handler for a filter; mu is held.
func (c *Client) unsubscribe(filter string) {
	f := c.filters[filter]
	if f == nil {
		return
	}
	delete(c.filters, filter)
	c.routes = routes{}
	all, _ := c.tree.Get(f.name)
	all = slices.DeleteFunc(slices.Clone(all), func(g *subscribed) bool { return g == f })
	if len(all) == 0 {
		c.tree.Delete(f.name)
	} else {
		c.tree.Set(f.name, all)
	}
	for _, g := range c.filters {
		if g.group == f.group {
			return
		}
	}
	if c.groups[f.group.id] == f.group {
		delete(c.groups, f.group.id)
	}
}

// onSuback processes a SUBACK; mu is held.
func (c *Client) onSuback(conn *connection, b []byte, hdr int) error {
	var p packet.Suback
	if err := p.Parse(b, hdr, conn.version); err != nil {
		return err
	}
	x := c.sent[p.ID]
	if x == nil || x.kind != packet.SUBSCRIBE {
		return &packet.Error{Code: packet.ProtocolError, Text: "no SUBSCRIBE has this packet identifier"}
	}
	if len(p.Codes) != len(x.subs) { // [MQTT-3.8.4-6]
		return &packet.Error{Code: packet.ProtocolError, Text: "the number of reason codes does not match the number of filters"}
	}
	x.codes = p.Codes
	var err error
	for i, code := range p.Codes {
		f := c.filters[x.filters[i]]
		current := f != nil && f.group == x.group
		if code.Failed() {
			err = &SubscribeError{packet.SUBACK, x.filters, p.Codes, p.ReasonString}
			if current && !x.renews {
				c.unsubscribe(x.filters[i])
			}
		} else if home := c.homeOf(conn.server); current && !slices.Contains(f.homes, home) {
			f.homes = append(f.homes, home)
		}
	}
	c.routes = routes{} // they depend on which subscriptions are granted
	c.endCall(x, err)
	return nil
}

// onUnsuback processes an UNSUBACK; mu is held.
func (c *Client) onUnsuback(conn *connection, b []byte, hdr int) error {
	var p packet.Unsuback
	if err := p.Parse(b, hdr, conn.version); err != nil {
		return err
	}
	x := c.sent[p.ID]
	if x == nil || x.kind != packet.UNSUBSCRIBE {
		return &packet.Error{Code: packet.ProtocolError, Text: "no UNSUBSCRIBE has this packet identifier"}
	}
	if conn.version >= packet.V5 && len(p.Codes) != len(x.filters) { // [MQTT-3.11.3-2]
		return &packet.Error{Code: packet.ProtocolError, Text: "the number of reason codes does not match the number of filters"}
	}
	x.codes = p.Codes
	var err error
	for i, f := range x.filters {
		if i < len(p.Codes) && p.Codes[i].Failed() {
			err = &SubscribeError{packet.UNSUBACK, x.filters, p.Codes, p.ReasonString}
			continue
		}
		if !c.subscribesAfter(x, f) {
			c.unsubscribe(f)
		}
	}
	c.endCall(x, err)
	return nil
}

// subscribesAfter reports whether a SUBSCRIBE for the filter has followed the call x; mu is held.
func (c *Client) subscribesAfter(x *call, filter string) bool {
	later := c.calls[slices.Index(c.calls, x)+1:]
	return slices.ContainsFunc(later, func(y *call) bool { return y.kind == packet.SUBSCRIBE && slices.Contains(y.filters, filter) })
}
