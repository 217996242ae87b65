package recent

import (
	"container/list"
	"hash/crc32"
	"math/bits"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
)

const (
	// MaxRecorders is how many connections are recorded at once, given ample memory.
	MaxRecorders = 1024
	// maxRecorded is how many messages of a connection are recorded. It bounds the cost for a busy subscriber.
	maxRecorded = 4096
	// messageKinds is how many combinations of topic and size a recorder can tell apart.
	messageKinds = 2048
)

// Recorders remember the last message that was sent on each of some connections, which K identifies. Calls for
// different connections may be concurrent. The zero value is ready to use.
type Recorders[K comparable] struct {
	byKey sync.Map // of *recorder

	mu    sync.Mutex // may be locked while any other lock is held
	order list.List  // the keys, the oldest first
}

// recorder follows the messages of one connection.
type recorder struct {
	place    *list.Element // in Recorders.order
	messages int
	lastAt   int64
	sent     [messageKinds / 64]uint64 // a bit for each kind that was sent

	// These fields describe the message for event.LastSent.
	topic           []byte // empty if there is none
	size            int
	at              int64
	kind            uint32
	retain, several bool
}

// Start begins to record a connection. If limit connections are recorded already, it gives up the oldest. Here and
// below, now is in Unix nanoseconds.
func (all *Recorders[K]) Start(key K, now int64, limit int) {
	r := &recorder{lastAt: now, topic: make([]byte, 0, TextBytes+1)}
	all.mu.Lock()
	defer all.mu.Unlock()
	for all.order.Len() >= limit {
		all.byKey.Delete(all.order.Remove(all.order.Front()))
	}
	r.place = all.order.PushBack(key)
	all.byKey.Store(key, r)
}

// Note records a message, without allocating. It returns false if the connection is no longer recorded.
func (all *Recorders[K]) Note(key K, topic []byte, size int, retain bool, now int64) bool {
	found, ok := all.byKey.Load(key)
	if !ok {
		return false
	}
	r := found.(*recorder)
	if r.messages == maxRecorded {
		all.remove(key)
		return false
	}
	r.note(topic[:min(len(topic), cap(r.topic))], size, retain, now)
	return true
}

// Stop ends the recording of a connection, and returns the result. It returns nil if the recording was given up.
func (all *Recorders[K]) Stop(key K, now int64) *event.LastSent {
	r := all.remove(key)
	if r == nil {
		return nil
	}
	last := &event.LastSent{Quiet: time.Duration(now - r.lastAt)}
	if len(r.topic) > 0 {
		last.Topic = cut(string(r.topic))
		last.Size = r.size
		last.Retain = r.retain
		last.Several = r.several
		last.Before = time.Duration(now - r.at)
	}
	return last
}

func (all *Recorders[K]) remove(key K) *recorder {
	all.mu.Lock()
	defer all.mu.Unlock()
	found, ok := all.byKey.LoadAndDelete(key)
	if !ok {
		return nil
	}
	r := found.(*recorder)
	all.order.Remove(r.place)
	return r
}

// note decides whether a message replaces the recorded one. A client that has survived a topic at about this size will
// hardly fail at it now, and a frequent topic would precede every end by chance. Among messages that are sent at once,
// such as retained ones, a large message is more likely to do harm than the small ones behind it.
func (r *recorder) note(topic []byte, size int, retain bool, now int64) {
	r.messages++
	r.lastAt = now
	kind := (crc32.ChecksumIEEE(topic) + uint32(bits.Len(uint(size)))) % messageKinds
	bit := uint64(1) << (kind % 64)
	repeated := r.sent[kind/64]&bit != 0
	r.sent[kind/64] |= bit
	atOnce := len(r.topic) > 0 && now-r.at < int64(time.Second)
	followsLarge := atOnce && r.size >= event.LargeMessage && size < r.size
	switch {
	case repeated && kind == r.kind && !atOnce:
		r.topic = r.topic[:0]
	case repeated || followsLarge:
		r.several = r.several || atOnce
	default:
		r.topic = append(r.topic[:0], topic...)
		r.size = size
		r.at = now
		r.kind = kind
		r.retain = retain
		r.several = atOnce
	}
}
