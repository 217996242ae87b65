package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Request subscribes to a response topic while requests wait on it, and unsubscribes after the last one. If the program
// has subscribed to the same topic, Request shares that subscription and leaves it alone. An earlier client of the
// session may have done that too, so in an inherited session Request unsubscribes only from topics that it generates.

// unsubackTime is how long a finished request waits for its subscription to leave a persistent session.
const unsubackTime = 250 * time.Millisecond

// requests holds the pending requests. Client.mu guards it.
type requests struct {
	topics map[string]*responseTopic
	wait   map[responseKey]chan *Received
	shared group // gets the messages on response topics to which the program has subscribed
}

// responseKey identifies the response to a request. The correlation is empty before MQTT 5.0.
type responseKey struct{ topic, correlation string }

// responseTopic is a topic on which requests expect their responses.
type responseTopic struct {
	name  string
	users int   // the requests that use it
	call  *call // its latest SUBSCRIBE, or nil
	// stays is set for the client's own topic in a session that ends with the connection. Such a subscription cannot
	// be left behind, so it is kept for the next request.
	stays       bool
	isGenerated bool
	// turn admits one request at a time before MQTT 5.0, where nothing ties a response to its request.
	turn chan struct{}
}

// ResponseTopicV3 returns the topic for responses to requests on topic before MQTT 5.0. By convention it is the
// topic followed by /response.
func ResponseTopicV3(topic string) string { return topic + "/response" }

// chooseResponseTopic returns the topic for the response to m, which arrives with the QoS q.
func (c *Client) chooseResponseTopic(m *Message, v packet.Version, q packet.QoS) (name string, isGenerated bool) {
	if m.ResponseTopic != "" || v < packet.V5 {
		return cmp.Or(m.ResponseTopic, ResponseTopicV3(m.Topic)), false
	}
	c.mu.Lock()
	prefix := c.responsePrefix()
	// Each run of a program gets the same name, so that crashes during requests do not pile up subscriptions.
	sum := sha256.Sum256(append([]byte{byte(q)}, c.session.ClientID...))
	c.mu.Unlock()
	last := hex.EncodeToString(sum[:randomNameLength/2])
	if c.exposesResponse(m.Topic, prefix+last) {
		prefix = ResponseTopicV3(m.Topic) + "/"
	}
	return prefix + last, true
}

// responsePrefix returns the beginning of the session's response topics; mu is held.
func (c *Client) responsePrefix() string {
	prefix := cmp.Or(c.session.Connack.ResponseInfo, "response/"+c.session.ClientID) + "/"
	if topic.CheckName(prefix) != nil {
		return "response/"
	}
	return prefix
}

// isResponseTopic reports whether name looks like a response topic that this client generates: a response prefix
// followed by hexadecimal digits; mu is held.
func (c *Client) isResponseTopic(name string) bool {
	prefix, last := path.Split(name)
	if len(last) != randomNameLength || strings.Trim(last, "0123456789abcdef") != "" {
		return false
	}
	isBelowRequest := c.o.Encryption != nil && strings.HasSuffix(prefix, ResponseTopicV3("")+"/")
	return isBelowRequest || prefix == c.responsePrefix()
}

// responseQoS returns the QoS for the response to a new request. It is normally 1, but 0 while a handler is running.
//
// The reason is that the handler may itself be blocked in Request. Unacknowledged messages then pile up until the
// server stops sending at QoS 1, and only a QoS 0 response gets through.
func (c *Client) responseQoS() packet.QoS {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handling {
		return 0
	}
	return 1
}

// useResponseTopic registers a request as a user of a topic, until releaseResponseTopic.
func (c *Client) useResponseTopic(name string, isGenerated bool) *responseTopic {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.requests.topics[name]
	if t == nil {
		t = &responseTopic{name: name, stays: isGenerated && c.o.SessionExpiry == 0, isGenerated: isGenerated, turn: make(chan struct{}, 1)}
		if c.requests.topics == nil {
			c.requests.topics = map[string]*responseTopic{}
			c.requests.wait = map[responseKey]chan *Received{}
			c.requests.shared = group{h: c.onResponse, responses: true}
		}
		c.requests.topics[name] = t
		c.routes = routes{}
	}
	t.users++
	return t
}

// subscribeToResponses waits until the session has a subscription to t. Its own subscription has at most the QoS q.
func (c *Client) subscribeToResponses(ctx context.Context, t *responseTopic, q packet.QoS) (err error) {
	c.mu.Lock()
	switch g := c.subscriberOf(t.name); {
	case g != nil && !g.responses:
		c.mu.Unlock()
		return nil
	case g == nil || t.call == nil || q < t.call.subs[0].QoS:
		// A server may hold new messages back until it has room to send retained ones, so the client asks for none.
		x := &call{
			kind: packet.SUBSCRIBE, group: &group{h: c.onResponse, names: []string{t.name}, responses: true},
			subs: []Subscription{{Filter: t.name, QoS: q, RetainHandling: 2}}, filters: []string{t.name}, done: make(chan struct{}),
		}
		if err = c.startCall(x); err == nil {
			t.call = x
		}
	}
	x := t.call
	c.mu.Unlock()
	if err == nil {
		_, err = c.awaitCall(ctx, x)
	}
	if err != nil {
		return fmt.Errorf("subscribe to the response topic: %w", err)
	}
	return nil
}

// releaseResponseTopic ends a request's use of t. The last user unsubscribes.
func (c *Client) releaseResponseTopic(t *responseTopic) {
	c.mu.Lock()
	t.users--
	if t.users > 0 || t.stays {
		c.mu.Unlock()
		return
	}
	delete(c.requests.topics, t.name)
	c.routes = routes{}
	if g := c.subscriberOf(t.name); g == nil || !g.responses {
		c.mu.Unlock()
		return
	}
	if c.unclaimed.inherited && !t.isGenerated {
		c.unsubscribe(t.name) // only the handler; later messages are the program's
		c.mu.Unlock()
		return
	}
	x := &call{kind: packet.UNSUBSCRIBE, filters: []string{t.name}, done: make(chan struct{})}
	err := c.startCall(x)
	isConnected := c.conn != nil
	c.mu.Unlock()
	if err != nil || !isConnected || c.o.SessionExpiry == 0 {
		return
	}
	// The program may exit next, especially after a timeout.
	ctx, cancel := context.WithTimeout(context.Background(), unsubackTime)
	defer cancel()
	_, _ = c.awaitCall(ctx, x) // the call goes on, and the request has its result
}

// subscriberOf returns the group that has a filter once the server has granted all calls, or nil; mu is held.
func (c *Client) subscriberOf(filter string) *group {
	for _, x := range slices.Backward(c.calls) {
		if slices.Contains(x.filters, filter) {
			return x.group
		}
	}
	if f := c.filters[filter]; f != nil {
		return f.group
	}
	return nil
}

// sharesSubscription reports whether requests depend on one of the program's groups for the responses on a topic; mu is
// held.
func (c *Client) sharesSubscription(name string, groups []*group) bool {
	if c.requests.topics[name] == nil {
		return false
	}
	f := c.filters[name]
	return f != nil && !f.group.responses && slices.Contains(groups, f.group)
}

// onResponse passes a response to its request.
func (c *Client) onResponse(m *Received) {
	if c.o.ManualAck {
		defer m.Ack()
	}
	if m.Retain && len(m.Correlation) == 0 { // the response to an earlier request
		return
	}
	key := responseKey{m.Topic, string(m.Correlation)}
	c.mu.Lock()
	answer := c.requests.wait[key]
	c.mu.Unlock()
	select {
	case answer <- c.keep(m):
	default: // no request waits, or it has a response already
		c.log.Debug("response without a matching request", "topic", m.Topic)
	}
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
