package broker

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/pace"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// RetainedInfo describes a retained message.
//
//	Topic   string
//	QoS     packet.QoS
//	Since   time.Time     // when it was published
//	Expiry  time.Duration // remaining expiry interval; 0 if it does not expire
//	Size    int           // of the payload
//	Message func() *packet.Message
type RetainedInfo = snapshot.RetainedInfo

// RetainedLevel is a node in the tree of topics that have retained messages. The Place method returns the node's
// position among its siblings, for Broker.RetainedLevels.
//
//	Topic   string        // the topic name up to this level
//	Topics  int           // number of retained messages at or below this topic
//	Message *RetainedInfo // the message on this topic itself, or nil
type RetainedLevel = snapshot.RetainedLevel

// SessionQueue counts the messages of a session that are queued or in flight to its client.
//
//	ClientID  string
//	Messages  int
//	Bytes     int64 // topics and payloads
//	Connected bool
type SessionQueue = snapshot.SessionQueue

// QueueReport summarizes the queues of all sessions.
//
//	Holders  int // sessions with messages
//	Messages int // a message counts once per session
//	Bytes    int64
//	Top      []SessionQueue // the sessions with the longest queues
type QueueReport = snapshot.QueueReport

// QueueOrder is the order of sessions in a QueueReport.
type QueueOrder = snapshot.QueueOrder

// Sort orders for sessions, longest queue first.
const (
	ByBytes    QueueOrder = snapshot.ByBytes
	ByMessages QueueOrder = snapshot.ByMessages
)

// Retained calls f for the retained messages that match a filter, ordered by topic, until f returns false. If after is
// not empty, only later topics are listed.
//
// An empty filter selects every topic outside $SYS, even if the topic begins with $. A filter below $SYS finds the
// messages of Options.SysClients.
func (b *Broker) Retained(filter, after string, f func(RetainedInfo) bool) error {
	return b.retained().Each(filter, after, f)
}

// RetainedLevels lists up to limit children of a node in the tree of retained topics, which includes $SYS. The argument
// above selects the node: it is a topic prefix that ends with "/", or empty for the top level. To get the next page,
// set after to the Place of the last level returned. A level whose messages have expired may be listed with a Topics
// count of 0.
func (b *Broker) RetainedLevels(above, after string, limit int) []RetainedLevel {
	return b.retained().Levels(above, after, limit)
}

// RetainedLevel describes one node in the tree of retained topics.
func (b *Broker) RetainedLevel(topic string) RetainedLevel { return b.retained().Level(topic) }

func (b *Broker) retained() snapshot.Retained {
	return snapshot.Retained{Store: b.store, Sys: b.sys, Wall: b.wallSecond, Now: func() uint32 { return uint32(b.now() / 1e9) }}
}

// ClearRetained removes the retained messages on the given topics. It publishes empty messages, as a client would. When
// it returns without an error, the removal is as durable as an acknowledged message.
func (b *Broker) ClearRetained(ctx context.Context, topics []string) error {
	for some := range slices.Chunk(topics, clearsPerCommit) {
		all := make([]*packet.Publish, len(some))
		for i, t := range some {
			m := Message{Topic: t, Retain: true}
			if i == len(some)-1 {
				m.QoS = packet.AtLeastOnce // once the last message is stored, so are all earlier messages
			}
			p, err := b.encodeOwn(&m, nil)
			if err != nil {
				return err
			}
			if _, err := b.awaitSubscribers(ctx, p, pace.HoldInput); err != nil {
				return err
			}
			all[i] = p
		}
		if err := b.publishAndWait(ctx, store.Inbound{}, all...); err != nil {
			return err
		}
	}
	return nil
}

// clearsPerCommit is how many retained messages ClearRetained removes before it waits for the store.
const clearsPerCommit = 1000

// Queues reports the queues of all sessions. Top lists up to limit sessions, capped at 10,000. The broker keeps
// running, so the report is not an atomic snapshot.
func (b *Broker) Queues(order QueueOrder, limit int) QueueReport {
	return snapshot.Queues(b.directory.eachQueue, order, limit)
}

// queueSize counts the messages of the session that are queued or in flight. The caller need not own the session.
func (s *session) queueSize() SessionQueue {
	v := s.viewWithBacklog()
	return SessionQueue{ClientID: s.ClientID(), Messages: v.queued + v.inflight, Bytes: v.bytes, Connected: v.reachable}
}

// UnacknowledgedMessage is a message that was sent to a client but not yet acknowledged.
type UnacknowledgedMessage struct {
	Topic     string
	Published time.Time // when the broker received it
}

// UnacknowledgedMessages calls f for the messages that a client has not acknowledged, in the order they were sent,
// until f returns false. f must not call the broker.
func (b *Broker) UnacknowledgedMessages(clientID string, f func(UnacknowledgedMessage) bool) error {
	s := b.registry.lookup(clientID)
	if s == nil {
		return ErrNoSession
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.liveState == nil {
		return nil
	}
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		name, at := x.Summary()
		return name == "" || (id != 0 && f(UnacknowledgedMessage{name, b.wallSecond(at)}))
	})
	return nil
}
