package mesh

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
)

const (
	maxQueuedMessages = 1 << 15
	failureHeader     = "Failed" // marks an answer that is the text of an error
)

// queue holds the messages that wait for a handler.
type queue struct {
	messages chan *nats.Msg
	bytes    atomic.Int64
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
	q := &queue{messages: make(chan *nats.Msg, maxQueuedMessages)}
	m.queues[kind] = q
	go func() {
		for m.ctx.Err() == nil {
			select {
			case msg := <-q.messages:
				q.bytes.Add(-int64(len(msg.Data)))
				answer, err := handler(msg.Data)
				respond(msg, answer, err)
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
	switch size := int64(len(msg.Data)); {
	case q == nil:
		respond(msg, nil, fmt.Errorf("node %s has no handler for %q", m.Name(), kind))
	case len(q.messages) == cap(q.messages) || q.bytes.Load()+size > maxQueued:
		respond(msg, nil, fmt.Errorf("node %s is overloaded", m.Name()))
	default:
		q.bytes.Add(size)
		q.messages <- msg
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
