package broker

import (
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// The unacknowledged messages of an absent client are on the disk, so their payloads leave the memory. The session
// keeps their topics and packet identifiers. The store reads the messages again before the client's next CONNACK.

// smallestUnloaded is the size of the smallest packet that is worth unloading.
const smallestUnloaded = 256

// unloadMessages frees the payloads of a session without a connection. Only the owner of the session may call it.
func (b *Broker) unloadMessages(s *session) {
	_, canReload := s.store.(store.Reloader)
	if !canReload || s.liveState == nil || s.forward {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.memory() < smallBacklog {
		return
	}
	for id, x := range s.out.Send.Unacked {
		if !canUnload(x) {
			continue
		}
		withoutPayload, err := packet.NewPublish(&Message{Topic: string(x.Msg.Topic()), QoS: x.Msg.QoS()}, x.Msg.At)
		if err == nil {
			s.out.Send.SetMessage(id, x, withoutPayload)
			x.Unloaded = true
		}
	}
	b.memoryQueues.update(s)
}

// canUnload reports whether the payload of a slot is large, is in the store, and is not needed until the client
// returns. Another member of a group may need a shared message. A retained message may differ from the stored one; see
// held.Queue.SendsFirst.
func canUnload(x *qos.Slot) bool {
	if x.Msg == nil || x.Unloaded || len(x.Msg.Bytes()) < smallestUnloaded {
		return false
	}
	return x.Flags&(qos.Durable|qos.Shared|qos.Replay) == qos.Durable
}

// pendingReload is the store's answer to Reload. The other fields may be read once done is set.
type pendingReload struct {
	done     atomic.Bool
	messages map[uint64]*packet.Publish
	err      error
}

// reloadMessages puts the unloaded payloads back into a session. It returns transport.ErrPaused while the store reads,
// or waits for memory. It comes before the claim, so that a refusal does not cancel a delayed will.
func (c *conn) reloadMessages(w *worker, s *session) error {
	unloaded := s.unloadedMessages()
	if len(unloaded) == 0 || c.connect.CleanStart {
		return nil
	}
	r := c.connect.reload
	if r == nil {
		r = new(pendingReload)
		resume := func() { c.signal(sigSessionOpened) }
		done := func(messages map[uint64]*packet.Publish, err error) {
			r.messages = messages
			r.err = err
			r.done.Store(true)
			resume()
		}
		started := s.store.(store.Reloader).Reload(unloaded, done, resume)
		if started {
			c.connect.reload = r
		}
	}
	if !r.done.Load() {
		return transport.ErrPaused
	}
	if r.err != nil {
		return c.refuseConnectFor(w, packet.ServerUnavailable, "the session cannot be resumed", "resume session: "+r.err.Error())
	}
	locked := w.lock(s)
	defer w.unlock(locked)
	for id, x := range s.out.Send.Unacked {
		if m := r.messages[x.LSN]; x.Unloaded && m != nil {
			s.out.Send.SetMessage(id, x, m)
			x.Unloaded = false
		}
	}
	w.giveUp(locked, DropUnreadable, func(x *qos.Slot) bool { return x.Unloaded })
	return nil
}

// unloadedMessages returns the LSNs of the messages that lack their payloads.
func (s *session) unloadedMessages() (all []uint64) {
	if s.liveState == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.out.Send.Unacked {
		if x.Unloaded && x.Msg != nil {
			all = append(all, x.LSN)
		}
	}
	return all
}
