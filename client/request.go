package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Request publishes m and waits for the response. The response must repeat m.Correlation, which is random by default.
// With MQTT 5.0 and QoS 1 or 2, a request without a subscriber fails at once, with a *ReasonError.
//
// The response is expected on m.ResponseTopic. The default is a topic below response/CLIENT-ID/, or below the prefix
// that the server suggests. Handlers whose filters match the topic get the response too. Request subscribes to the
// topic, and leaves no subscription in a persistent session: it waits up to 250 ms to unsubscribe, even if ctx is done.
// The subscription stays if the program has made it with Subscribe. It also stays if m.ResponseTopic or MQTT 3.1.1
// names the topic and an earlier client has created the session, because a server does not tell what a session has.
//
// If ctx is done before the request was sent, the request is withdrawn, and the error matches [ErrNotSent]. After any
// other timeout, the request may have run. To keep it from running later, it expires on the server at the deadline of
// ctx, unless m.HasExpiry or m.Retain is set. That interval is a whole second shorter, but at least two seconds. MQTT
// still requires a message that was sent into a broken connection to be sent again in the same session.
//
// Before MQTT 5.0, a request does not expire on the server, and carries neither its response topic nor Correlation
// Data. The default topic is then ResponseTopicV3(m.Topic), and requests that share a topic are sent one at a time. A
// late response, or a response to another client, is mistaken for the answer. Put an identifier in the payloads to
// detect that.
//
// The response to an encrypted request is encrypted, too. If the default response topic has no encryption key, Request
// uses a subtopic of ResponseTopicV3(m.Topic). If the chosen topic lacks a key, Request fails without sending.
//
// The response bypasses the messages waiting for handlers, so a handler may call Request. The response has at most QoS
// 1, or QoS 0 if a handler is running when Request starts, unless the program itself subscribes to the response topic.
//
// If another subscription with QoS 1 or 2 matches the response topic, the response needs space in the server's window,
// which the messages waiting for a blocked handler may have filled. Request then returns ErrInboxFull: after a second
// if the waiting messages reach Options.ReceiveMaximum, and otherwise after Options.AckTimeout.
func (c *Client) Request(ctx context.Context, m *Message) (*Received, error) {
	v, err := c.awaitVersion(ctx)
	if err != nil {
		return nil, notSent(err)
	}
	q := c.responseQoS()
	to, isGenerated := c.chooseResponseTopic(m, v, q)
	if err := topic.CheckName(to); err != nil {
		return nil, notSent(fmt.Errorf("check the response topic: %w", err))
	}
	if err := c.checkResponseKey(m.Topic, to); err != nil {
		return nil, notSent(err)
	}
	t := c.useResponseTopic(to, isGenerated)
	defer c.releaseResponseTopic(t)
	ask := *m
	ask.ResponseTopic = to
	if len(ask.Correlation) == 0 {
		ask.Correlation = []byte(randomName()) // other clients and earlier runs may use the same topic
	}
	if v < packet.V5 {
		ask.Correlation = nil
		select {
		case t.turn <- struct{}{}:
			defer func() { <-t.turn }()
		case <-ctx.Done():
			return nil, notSent(fmt.Errorf("wait for the previous request: %w", context.Cause(ctx)))
		}
	}
	if err := c.subscribeToResponses(ctx, t, q); err != nil {
		return nil, notSent(err)
	}
	if deadline, ok := ctx.Deadline(); ok && !ask.HasExpiry && !ask.Retain {
		ask.Expiry = qos.ExpiryWithin(time.Until(deadline))
		ask.HasExpiry = true
	}
	return c.exchange(ctx, &ask)
}

func notSent(err error) error { return fmt.Errorf("%w: %w", ErrNotSent, err) }

// exchange publishes the request m and waits for the response. If none comes, it withdraws the request.
func (c *Client) exchange(ctx context.Context, m *Message) (*Received, error) {
	if ctx.Err() != nil {
		return nil, notSent(context.Cause(ctx))
	}
	key := responseKey{m.ResponseTopic, string(m.Correlation)}
	answer := make(chan *Received, 1)
	c.mu.Lock()
	if c.requests.wait[key] != nil {
		c.mu.Unlock()
		return nil, notSent(errors.New("another request waits for the same response topic and correlation data"))
	}
	c.requests.wait[key] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.requests.wait, key)
		c.mu.Unlock()
	}()
	failed := make(chan error, 1)
	accepted, err := c.publish(ctx, m, func(r Receipt, err error) {
		if err == nil && r.Code == packet.NoMatchingSubscribers {
			err = &ReasonError{Packet: packet.PUBACK, Code: r.Code, Reason: r.Reason}
		}
		if err != nil {
			failed <- err
		}
	})
	switch {
	case err != nil && accepted == (ticket{}):
		return nil, notSent(err)
	case err != nil: // the Store has failed, but may have the request
		return nil, fmt.Errorf("send the request: %w", err)
	}
	response, err := c.awaitResponse(ctx, m.ResponseTopic, answer, failed)
	if err == nil {
		return response, nil
	}
	if c.withdraw(accepted) {
		return nil, notSent(err)
	}
	return nil, err
}

// awaitResponse waits for the response on the topic to, or for the failure of its request.
func (c *Client) awaitResponse(ctx context.Context, to string, answer <-chan *Received, failed <-chan error) (*Received, error) {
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
