package mesh

import (
	"container/list"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/myelin-mqtt/myelin/internal/base/background"
)

const (
	maxQueuedMessages = 1 << 15
	failureHeader     = "Failed" // marks an answer that is the text of an error
)

// queue holds the messages that wait for a handler. Unlike a channel, it takes memory only while messages wait.
type queue struct {
	wake     chan struct{} // buffered, for one wake-up
	mu       sync.Mutex
	messages list.List
	bytes    int
}

// push adds a message, and reports false if the queue is full.
func (q *queue) push(msg *nats.Msg) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.messages.Len() == maxQueuedMessages || q.bytes+len(msg.Data) > maxQueued {
		return false
	}
	q.bytes += len(msg.Data)
	q.messages.PushBack(msg)
	background.Wake(q.wake)
	return true
}

// pop removes the oldest message. It returns nil if there is none.
func (q *queue) pop() *nats.Msg {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.messages.Len() == 0 {
		return nil
	}
	msg := q.messages.Remove(q.messages.Front()).(*nats.Msg)
	q.bytes -= len(msg.Data)
	return msg
}

// Send sends up to 24 MiB to the handler of another node. Messages of one kind arrive in order, but may be lost.
// data may be reused when Send has returned.
func (m *Mesh) Send(node, kind string, data []byte) error {
	err := checkSize(data)
	if err == nil {
		err = m.messageConn.Publish(messageSubject(node, kind), data)
	}
	if err != nil {
		return fmt.Errorf("send to node %s: %w", node, err)
	}
	return nil
}

// Request sends up to 24 MiB to a node's handler for kind, and returns the handler's answer or error. node may be this
// node. If the message or the answer is lost, Request waits until ctx ends.
func (m *Mesh) Request(ctx context.Context, node, kind string, data []byte) ([]byte, error) {
	if err := checkSize(data); err != nil {
		return nil, fmt.Errorf("ask node %s: %w", node, err)
	}
	answer, err := m.messageConn.RequestWithContext(ctx, messageSubject(node, kind), data)
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		return nil, fmt.Errorf("node %s cannot be reached", node)
	case err != nil:
		return nil, fmt.Errorf("ask node %s: %w", node, err)
	case answer.Header.Get(failureHeader) != "":
		return nil, errors.New(string(answer.Data))
	}
	return answer.Data, nil
}

// Handle sets the handler for a kind of message. kind is a word in lower case. The handler is called for one message at
// a time, and may keep data. Up to 64 MiB of messages are queued for it; beyond that, messages are dropped and requests
// fail.
func (m *Mesh) Handle(kind string, handler func(data []byte) (answer []byte, err error)) error {
	if kind == "" || strings.ContainsAny(kind, ".*> \t\r\n") {
		return fmt.Errorf("message kind %q is not a word", kind)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.queues[kind] != nil {
		return fmt.Errorf("message kind %q already has a handler", kind)
	}
	q := &queue{wake: make(chan struct{}, 1)}
	m.queues[kind] = q
	go func() {
		for m.ctx.Err() == nil {
			if msg := q.pop(); msg != nil {
				answer, err := handler(msg.Data)
				respond(msg, answer, err)
				continue
			}
			select {
			case <-q.wake:
			case <-m.ctx.Done():
			}
		}
	}()
	return nil
}

// dispatch queues an incoming message for the handler of its kind. All kinds share one NATS subscription, so that a
// newly registered handler gets messages immediately. A separate subscription would take time to reach the other nodes.
func (m *Mesh) dispatch(msg *nats.Msg) {
	kind := msg.Subject[strings.LastIndexByte(msg.Subject, '.')+1:]
	m.mu.Lock()
	q := m.queues[kind]
	m.mu.Unlock()
	switch {
	case q == nil:
		respond(msg, nil, fmt.Errorf("node %s has no handler for %q", m.Name(), kind))
	case !q.push(msg):
		respond(msg, nil, fmt.Errorf("node %s is overloaded", m.Name()))
	}
}

func respond(request *nats.Msg, data []byte, err error) {
	if request.Reply == "" {
		return
	}
	if err == nil {
		err = checkSize(data)
	}
	answer := &nats.Msg{Data: data}
	if err != nil {
		answer = &nats.Msg{Data: []byte(err.Error()), Header: nats.Header{failureHeader: {"true"}}}
	}
	_ = request.RespondMsg(answer) // an answer may be lost like any message
}

// messageSubject returns the NATS subject for messages to a node. The node's name is hex-encoded, because it may
// contain dots and wildcards.
func messageSubject(node, kind string) string {
	return "to" + hex.EncodeToString([]byte(node)) + "." + kind
}

func checkSize(data []byte) error {
	if len(data) > maxData {
		return fmt.Errorf("%d bytes exceed the limit of %d", len(data), maxData)
	}
	return nil
}
