package client

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// requests holds the pending requests.
type requests struct {
	topics      map[responseKind]string // the subscribed response topics for MQTT 5.0
	subscribing bool                    // a caller is subscribing to a response topic
	last        uint64
	wait        map[uint64]chan *Received
	v3          map[string]*conversation
}

// responseKind is the map key under which the client stores a response topic. Requests that need the same topic prefix
// and QoS for their responses share one response topic.
type responseKind struct {
	prefix string
	qos    packet.QoS
}

// conversation ensures that only one request to a topic is pending at a time. It is needed before MQTT 5.0, where no
// Correlation Data ties a response to its request.
type conversation struct {
	turn chan struct{}
	wait chan *Received
}

// Request publishes m and waits for the response. It sets the Response Topic and Correlation Data. These properties do
// not exist before MQTT 5.0, so the response is expected on ResponseTopicV3(m.Topic), and requests to the same topic
// are sent one at a time. Such a response does not identify its request: a late response, or a response to another
// client, is mistaken for the answer. Put an identifier in the payloads to detect that.
//
// The response to an encrypted request is encrypted, too. If the client's usual response topic has no encryption key,
// Request uses a subtopic of ResponseTopicV3(m.Topic). If that topic also lacks a key, Request fails without sending.
//
// The response bypasses the messages waiting for handlers, so a handler may call Request. The response has at most QoS
// 1, or QoS 0 if a handler is running when Request starts.
//
// If another subscription with QoS 1 or 2 matches the response topic, the response needs space in the server's window,
// which the messages waiting for a blocked handler may have filled. Request then returns ErrInboxFull: after a second
// if the waiting messages reach Options.ReceiveMaximum, and otherwise after Options.AckTimeout.
func (c *Client) Request(ctx context.Context, m *Message) (*Received, error) {
	v, err := c.awaitVersion(ctx)
	if err != nil {
		return nil, err
	}
	if v < packet.V5 {
		return c.requestV3(ctx, m)
	}
	to, err := c.responseTopic(ctx, m.Topic)
	if err != nil {
		return nil, err
	}
	answer := make(chan *Received, 1)
	c.mu.Lock()
	if c.requests.wait == nil {
		c.requests.wait = make(map[uint64]chan *Received)
	}
	c.requests.last++
	id := c.requests.last
	c.requests.wait[id] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.requests.wait, id)
		c.mu.Unlock()
	}()
	ask := *m
	ask.ResponseTopic = to
	ask.Correlation = binary.BigEndian.AppendUint64(nil, id)
	return c.exchange(ctx, &ask, to, answer)
}

// exchange publishes the request m and waits for the response to arrive on the answer channel. The parameter to names
// the response topic.
func (c *Client) exchange(ctx context.Context, m *Message, to string, answer <-chan *Received) (*Received, error) {
	failed := make(chan error, 1)
	err := c.PublishAsync(ctx, m, func(r Receipt, err error) {
		if err == nil && r.Code == packet.NoMatchingSubscribers {
			err = &ReasonError{Packet: packet.PUBACK, Code: r.Code, Reason: r.Reason}
		}
		if err != nil {
			failed <- err
		}
	})
	if err != nil {
		return nil, fmt.Errorf("send the request: %w", err)
	}
	jam := c.beginWait()
	defer c.endWait()
	window := c.watchWindow(to)
	for {
		select {
		case a := <-answer:
			return a, nil
		case <-jam:
			return nil, fmt.Errorf("wait for the response: %w", ErrInboxFull)
		case <-window.ticks:
			if c.windowIsStuck(&window) {
				return nil, fmt.Errorf("wait for the response, whose topic %s matches another subscription: %w", to, ErrInboxFull)
			}
		case err := <-failed:
			return nil, fmt.Errorf("send the request: %w", err)
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for the response: %w", context.Cause(ctx))
		case <-c.done:
			return nil, fmt.Errorf("wait for the response: %w", ErrClosed)
		}
	}
}

// awaitVersion waits for a connection and returns its MQTT version.
func (c *Client) awaitVersion(ctx context.Context) (packet.Version, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.ended {
		if c.conn != nil {
			return c.conn.version, nil
		}
		if !c.awaitChange(ctx.Done()) {
			return 0, fmt.Errorf("wait for a connection: %w", context.Cause(ctx))
		}
	}
	return 0, c.closedError()
}

// choosePrefix returns the beginning of the response topic for a request.
func (c *Client) choosePrefix(requestTopic string) (string, error) {
	c.mu.Lock()
	prefix := c.responsePrefix()
	c.mu.Unlock()
	if c.o.Encryption == nil || !c.exposesResponse(requestTopic, prefix+randomName()) {
		return prefix, nil
	}
	prefix = ResponseTopicV3(requestTopic) + "/"
	return prefix, c.checkResponseKey(requestTopic, prefix+randomName())
}

// isResponseTopic reports whether name looks like a response topic that this client generates: a response prefix
// followed by a random name; mu is held.
func (c *Client) isResponseTopic(name string) bool {
	prefix, last := path.Split(name)
	if len(last) != randomNameLength || strings.Trim(last, "0123456789abcdef") != "" {
		return false
	}
	isBelowRequest := c.o.Encryption != nil && strings.HasSuffix(prefix, ResponseTopicV3("")+"/")
	return isBelowRequest || prefix == c.responsePrefix()
}

// responseTopic returns the topic for the response to a request. The first call for a topic subscribes to it.
func (c *Client) responseTopic(ctx context.Context, requestTopic string) (string, error) {
	prefix, err := c.choosePrefix(requestTopic)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.requests.subscribing {
		if !c.awaitChange(ctx.Done()) {
			return "", fmt.Errorf("subscribe to the response topic: %w", context.Cause(ctx))
		}
	}
	q := c.responseQoS()
	kind := responseKind{prefix, q}
	if name := c.requests.topics[kind]; name != "" {
		return name, nil
	}
	name := prefix + randomName()
	c.requests.subscribing = true
	c.mu.Unlock()
	// A server may hold new messages back until it has room to send retained ones, so the client asks for none.
	_, err = c.subscribeGroup(ctx, &group{h: c.onAnswer, responses: true}, Subscription{Filter: name, QoS: q, RetainHandling: 2})
	c.mu.Lock()
	c.requests.subscribing = false
	c.broadcast()
	if err != nil {
		return "", fmt.Errorf("subscribe to the response topic: %w", err)
	}
	if c.requests.topics == nil {
		c.requests.topics = map[responseKind]string{}
	}
	c.requests.topics[kind] = name
	return name, nil
}

// responsePrefix returns the beginning of the session's response topics; mu is held.
func (c *Client) responsePrefix() string {
	prefix := cmp.Or(c.session.Connack.ResponseInfo, "response/"+c.session.ClientID) + "/"
	if topic.CheckName(prefix) != nil {
		return "response/"
	}
	return prefix
}

// responseQoS returns the QoS for the response to a new request; mu is held. It is normally 1, but 0 while a handler is
// running.
//
// The reason is that the handler may itself be blocked in Request. Unacknowledged messages then pile up until the
// server stops sending at QoS 1, and only a QoS 0 response gets through.
func (c *Client) responseQoS() packet.QoS {
	if c.handling {
		return 0
	}
	return 1
}

// onAnswer handles responses.
func (c *Client) onAnswer(m *Received) {
	if c.o.ManualAck {
		defer m.Ack()
	}
	if len(m.Correlation) != 8 {
		c.log.Debug("response without a matching request", "topic", m.Topic)
		return
	}
	id := binary.BigEndian.Uint64(m.Correlation)
	c.mu.Lock()
	answer := c.requests.wait[id]
	delete(c.requests.wait, id)
	c.mu.Unlock()
	if answer == nil {
		c.log.Debug("response without a matching request", "topic", m.Topic, "request", id)
		return
	}
	answer <- c.keep(m)
}

// keep returns a response that stays valid after its handler has returned, even with Options.Lend.
func (c *Client) keep(m *Received) *Received {
	if !c.o.Lend {
		return m
	}
	x := &Received{Message: m.Message, Dup: m.Dup, PacketID: m.PacketID, SubscriptionIDs: slices.Clone(m.SubscriptionIDs), At: m.At}
	x.Payload = slices.Clone(m.Payload)
	return x
}

// ResponseTopicV3 returns the topic for responses to requests on topic before MQTT 5.0. By convention it is the
// topic followed by /response.
func ResponseTopicV3(topic string) string { return topic + "/response" }

func (c *Client) requestV3(ctx context.Context, m *Message) (*Received, error) {
	to := ResponseTopicV3(m.Topic)
	if err := c.checkResponseKey(m.Topic, to); err != nil {
		return nil, err
	}
	c.mu.Lock()
	x := c.requests.v3[to]
	if x == nil {
		x = &conversation{turn: make(chan struct{}, 1)}
		if c.requests.v3 == nil {
			c.requests.v3 = make(map[string]*conversation)
		}
		c.requests.v3[to] = x
	}
	c.mu.Unlock()
	select {
	case x.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the previous request: %w", context.Cause(ctx))
	}
	defer func() { <-x.turn }()
	answer := make(chan *Received, 1)
	c.mu.Lock()
	x.wait = answer
	q := c.responseQoS()
	c.mu.Unlock()
	respond := func(m *Received) {
		if c.o.ManualAck {
			defer m.Ack()
		}
		if m.Retain { // the response to an earlier request
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if x.wait != nil {
			x.wait <- c.keep(m)
			x.wait = nil
		}
	}
	if _, err := c.subscribeGroup(ctx, &group{h: respond, responses: true}, Filter(to, q)); err != nil {
		return nil, fmt.Errorf("subscribe to the response topic: %w", err)
	}
	return c.exchange(ctx, m, to, answer)
}

// Respond subscribes to filter and answers the requests that arrive. For each request it calls f and publishes the
// returned message as the response, after setting its topic and Correlation Data.
//
// No response is sent if f returns nil, or if an MQTT 5.0 message has no Response Topic; f is called even then. An
// encrypted request gets no response if the response topic has no encryption key.
//
// Before MQTT 5.0 the response goes to ResponseTopicV3 of the request's topic. Messages on such response topics are not
// treated as requests.
func (c *Client) Respond(ctx context.Context, filter Subscription, f func(*Received) *Message) error {
	_, err := c.Subscribe(ctx, func(m *Received) {
		// With a wildcard filter the client also receives its own responses. Answering them would never end.
		var answer *Message
		if !c.isResponse(m) {
			answer = f(m)
		}
		if c.o.ManualAck {
			defer m.Ack()
		}
		if answer == nil {
			return
		}
		a := *answer
		a.Topic = m.ResponseTopic
		a.Correlation = m.Correlation
		if s, _ := c.Session(); s.Version < packet.V5 {
			a.Topic = ResponseTopicV3(m.Topic)
		}
		if a.Topic == "" {
			return
		}
		err := c.checkResponseKey(m.Topic, a.Topic)
		if err == nil {
			err = c.PublishAsync(c.ctx, &a, nil)
		}
		if err != nil {
			c.warn(c.ctx.Err() != nil, "cannot respond to a request", "topic", m.Topic, "err", err)
		}
	}, filter)
	return err
}

// isResponse reports whether a message that matches the filter of Respond is a response, and not a request.
func (c *Client) isResponse(m *Received) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session.Version < packet.V5 {
		return strings.HasSuffix(m.Topic, ResponseTopicV3(""))
	}
	return m.ResponseTopic == "" && c.isResponseTopic(m.Topic)
}

// Reauthenticate repeats the authentication with Options.Auth on the current connection. [MQTT-4.12.1-1]
func (c *Client) Reauthenticate(ctx context.Context) error {
	a := c.o.Auth
	if a == nil {
		return errors.New("reauthenticate: Options.Auth is not set")
	}
	data, err := a.Start(ctx)
	if err != nil {
		return fmt.Errorf("reauthenticate: %w", err)
	}
	c.mu.Lock()
	if c.conn == nil || c.conn.version < packet.V5 || c.reauth != nil {
		c.mu.Unlock()
		return fmt.Errorf("reauthenticate: %w", ErrNotConnected)
	}
	answers := make(chan packet.Auth, 1)
	c.reauth = answers
	c.sendPacket(&packet.Auth{Code: packet.Reauthenticate, Method: a.Method(), Data: data})
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		if c.reauth == answers {
			c.reauth = nil
		}
		c.mu.Unlock()
	}()
	jam := c.beginWait()
	defer c.endWait()
	for {
		select {
		case <-jam:
			return fmt.Errorf("reauthenticate: %w", ErrInboxFull)
		case p, connected := <-answers:
			if !connected {
				return fmt.Errorf("reauthenticate: %w", ErrNotConnected)
			}
			if p.Code == packet.Success {
				if err := a.Finish(ctx, p.Data); err != nil {
					return fmt.Errorf("reauthenticate: %w", err)
				}
				return nil
			}
			if data, err = a.Continue(ctx, p.Data); err != nil {
				return fmt.Errorf("reauthenticate: %w", err)
			}
			c.mu.Lock()
			if c.reauth == answers {
				c.sendPacket(&packet.Auth{Code: packet.ContinueAuthentication, Method: a.Method(), Data: data})
			}
			c.mu.Unlock()
		case <-ctx.Done():
			return fmt.Errorf("reauthenticate: %w", context.Cause(ctx))
		}
	}
}

// onAuth processes an AUTH packet after the CONNACK; mu is held.
func (c *Client) onAuth(conn *connection, b []byte, hdr int) error {
	var p packet.Auth
	if conn.version < packet.V5 {
		return &packet.Error{Code: packet.ProtocolError, Text: "AUTH requires MQTT 5.0"}
	}
	if err := p.Parse(b, hdr, conn.version); err != nil {
		return err
	}
	if c.reauth == nil {
		return &packet.Error{Code: packet.ProtocolError, Text: "unexpected AUTH packet"}
	}
	select {
	case c.reauth <- p:
	default:
		return &packet.Error{Code: packet.ProtocolError, Text: "AUTH was sent twice"}
	}
	return nil
}
