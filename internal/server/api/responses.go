package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/packet"
)

// The requests that wait share one MQTT connection to the broker, because only a session gets the messages of all
// nodes. It exists while they wait, and subscribes to their response topics.

const (
	// maxRequests is the number of requests that can wait at one node.
	maxRequests = 1024
	// linkTime limits each step of the connection.
	linkTime = 10 * time.Second
)

var errTooManyRequests = Problem{
	Status: http.StatusTooManyRequests, Detail: fmt.Sprintf("%d requests are waiting already", maxRequests),
	Hint: "try again later, or use shorter timeouts",
}

// responses passes responses to the requests that wait. The zero value is ready to use.
type responses struct {
	waiting atomic.Int32

	mu   sync.Mutex // guards link, and the users and topics in it
	link *responseLink
}

// responseLink is one connection.
type responseLink struct {
	client *mqtt.Client
	users  int
	topics map[string]*responseTopic
}

// responseTopic has the requests that share a response topic.
type responseTopic struct {
	name  string
	link  *responseLink
	users int

	setup        sync.Mutex // held while the subscription changes
	isSubscribed bool

	mu      sync.Mutex                 // guards the fields below
	sent    map[string]*pendingRequest // by correlation data
	turnEnd chan struct{}              // is closed when a request leaves sent
}

// pendingRequest is a request that has its turn.
type pendingRequest struct {
	correlation string
	isExclusive bool // a recipient cannot repeat correlation data
	wasAlone    bool // no other request has shared the topic with it
	response    chan *broker.Message
	unclaimed   int // responses without correlation data that it could not take
}

// subscribe returns a topic that is subscribed to. Call leave afterwards, unless it fails.
func (r *responses) subscribe(ctx context.Context, b *broker.Broker, name string) (*responseTopic, error) {
	if r.waiting.Add(1) > maxRequests {
		r.waiting.Add(-1)
		return nil, errTooManyRequests
	}
	t, err := r.join(ctx, b, name)
	if err != nil {
		r.waiting.Add(-1)
		return nil, err
	}
	t.setup.Lock()
	if !t.isSubscribed {
		const noRetained = 2
		sub := mqtt.Subscription{Filter: name, QoS: packet.AtLeastOnce, RetainHandling: noRetained}
		_, err = t.link.client.Subscribe(ctx, t.receive, sub)
		t.isSubscribed = err == nil
	}
	t.setup.Unlock()
	if err != nil {
		r.leave(t)
		return nil, fmt.Errorf("subscribe to the response topic: %w", err)
	}
	return t, nil
}

func (r *responses) join(ctx context.Context, b *broker.Broker, name string) (*responseTopic, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.link == nil {
		ctx, cancel := context.WithTimeout(ctx, linkTime)
		defer cancel()
		c, err := mqtt.Dial(ctx, "unix:///api", mqtt.Options{
			ClientID: ownclient.NewCtl(),
			Dial:     func(context.Context, string, string) (net.Conn, error) { return privileged.Of(b).DialCtl() },
		})
		if err != nil {
			return nil, fmt.Errorf("listen for the response: %w", err)
		}
		r.link = &responseLink{client: c, topics: map[string]*responseTopic{}}
	}
	t := r.link.topics[name]
	if t == nil {
		t = &responseTopic{name: name, link: r.link, sent: map[string]*pendingRequest{}, turnEnd: make(chan struct{})}
		r.link.topics[name] = t
	}
	t.users++
	r.link.users++
	return t, nil
}

// leave ends a use of a topic. The last user unsubscribes, without delaying its answer.
func (r *responses) leave(t *responseTopic) {
	r.waiting.Add(-1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), linkTime)
		defer cancel()
		t.setup.Lock()
		defer t.setup.Unlock()
		r.mu.Lock()
		t.users--
		isLast := t.users == 0
		r.mu.Unlock()
		if isLast {
			t.isSubscribed = false
			_ = t.link.client.Unsubscribe(ctx, t.name) // otherwise the subscription ends with the connection
		}
		if r.release(t) {
			_ = t.link.client.Disconnect(ctx) // it closes the client in any case
		}
	}()
}

// release forgets a topic that has no users, and reports whether its link has none either.
func (r *responses) release(t *responseTopic) (isIdle bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.users == 0 {
		delete(t.link.topics, t.name)
	}
	t.link.users--
	if t.link.users == 0 {
		r.link = nil
	}
	return t.link.users == 0
}

// awaitTurn waits until a request can be told from the others on its topic. Call endTurn afterwards, unless it fails.
func (t *responseTopic) awaitTurn(ctx context.Context, p *pendingRequest) error {
	for {
		t.mu.Lock()
		mustWait := t.sent[p.correlation] != nil
		for _, other := range t.sent { // an exclusive one is the only one
			mustWait = mustWait || p.isExclusive || other.isExclusive
			other.wasAlone = other.wasAlone && mustWait
			break
		}
		turnEnd := t.turnEnd
		if !mustWait {
			p.wasAlone = len(t.sent) == 0
			t.sent[p.correlation] = p
			t.mu.Unlock()
			return nil
		}
		t.mu.Unlock()
		select {
		case <-turnEnd:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// endTurn returns how many responses the request could not take.
func (t *responseTopic) endTurn(p *pendingRequest) (unclaimed int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sent, p.correlation)
	close(t.turnEnd)
	t.turnEnd = make(chan struct{})
	return p.unclaimed
}

// receive passes a response to its request. Without correlation data, that must have had the topic to itself.
func (t *responseTopic) receive(m *mqtt.Received) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.sent[string(m.Correlation)]
	if len(m.Correlation) == 0 {
		for _, x := range t.sent {
			if x.wasAlone {
				p = x
			} else {
				x.unclaimed++
			}
		}
	}
	if p != nil && len(p.response) == 0 {
		p.response <- new(m.Message)
	}
}
