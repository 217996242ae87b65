package replicated

import (
	"hash/maphash"
	"math"
	"math/bits"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// message is a stored message. One instance is shared by all queues that hold it and by the retained messages, and
// references counts these uses.
//
// After a checkpoint, only retained messages and the most recent queued messages keep their payloads in memory. The
// rest keep only the fields that the state needs to apply a block; see payloads.go.
type message struct {
	serial    uint64
	at        int64
	publish   *packet.Publish // with At by this node's clock; nil: only the database has it
	name      *string         // its topic, if publish is nil
	forbidden *[]uint64       // see record; only for the messages of shared subscriptions

	references int32
	unsavedAt  int32  // its index in unsaved.messages, unless it is saved
	bytes      uint32 // see store.MessageSize
	expiry     uint32
	expires    bool
	qos        packet.QoS
	retain     bool // its publisher has set the flag
	retained   bool
	saved      bool
	changed    bool // since it was saved
	indexed    bool // the index has it

	// propertyBits is the bit length of the size of its MQTT 5 properties, so that a message fits into 64 bytes. It can
	// differ from node to node, because an index before format 11 lacks it.
	propertyBits uint8
}

func (st *state) newMessage(p *packet.Publish, at int64) *message {
	p.At = st.localSecond(at)
	m := &message{serial: st.nextSerial(), at: at}
	m.set(p)
	return m
}

func (m *message) set(p *packet.Publish) {
	m.publish = p
	m.bytes = uint32(store.MessageSize(p))
	m.propertyBits = uint8(bits.Len(uint(len(p.Props()))))
	m.qos = p.QoS()
	m.retain = p.Retain()
	m.expiry, m.expires = p.Expiry()
}

func (st *state) localSecond(at int64) uint32 { return uint32((at - st.offset) / 1000) }

// second returns the cluster's time in seconds.
func (st *state) second() uint32 { return uint32((st.now - firstTime) / 1000) }

// deadline returns when the message expires, in the seconds of state.second, or 0 if it never expires.
func (m *message) deadline() uint32 {
	if !m.expires {
		return 0
	}
	return uint32(min(max(1, (m.at-firstTime+999)/1000+int64(m.expiry)), math.MaxUint32))
}

func (m *message) size() int { return int(m.bytes) }

// wholeSize estimates the size with the properties, which count at least once and less than twice. The replicated state
// must not depend on the result.
func (m *message) wholeSize() int64 { return int64(m.bytes) + 1<<m.propertyBits - 1 }

func (m *message) topic() string {
	if m.publish != nil {
		return string(m.publish.Topic())
	}
	return *m.name
}

// forbiddenTo returns the numbers of the sessions whose clients may not read the message, in order.
func (m *message) forbiddenTo() []uint64 {
	if m.forbidden == nil {
		return nil
	}
	return *m.forbidden
}

func (m *message) forbid(sessions []uint64) {
	if len(sessions) > 0 {
		m.forbidden = new(sessions)
	}
}

// outline returns the packet of m if it is in memory. Otherwise it returns a stub with the same topic, QoS and times,
// but no payload.
func (st *state) outline(m *message) *packet.Publish {
	if m.publish != nil {
		return m.publish
	}
	p, _ := packet.NewPublish(&packet.Message{Topic: *m.name, QoS: m.qos, HasExpiry: m.expires, Expiry: m.expiry}, st.localSecond(m.at))
	return p // the topic has been checked
}

// topics interns topic names, so that the messages of a backlog share their strings.
type topics struct {
	seed  maphash.Seed
	names [4096]*string
}

func (t *topics) of(name []byte) *string {
	slot := &t.names[maphash.Bytes(t.seed, name)%uint64(len(t.names))]
	if *slot == nil || **slot != string(name) {
		*slot = new(string(name))
	}
	return *slot
}

// cache adds newly saved messages to the cache, and evicts the oldest messages until the cache holds at most limit
// bytes.
func (st *state) cache(saved []*message, limit int64) {
	cost := func(m *message) int64 { return m.wholeSize() + 320 }
	for _, m := range saved {
		st.cached = append(st.cached, m)
		st.cachedBytes += cost(m)
	}
	n := 0
	for ; n < len(st.cached) && (st.cachedBytes > limit || st.cached[n].references == 0); n++ {
		st.cachedBytes -= cost(st.cached[n])
		st.evict(st.cached[n])
	}
	st.cached = slices.Delete(st.cached, 0, n)
}

// evict drops the payload of a saved message from memory.
func (st *state) evict(m *message) {
	if m.publish != nil {
		m.name = st.topics.of(m.publish.Topic())
		m.publish = nil
	}
}

func (st *state) reference(m *message) {
	m.references++
	if m.references == 1 {
		st.stored++
		st.noteTracked(m)
		m.unsavedAt = int32(len(st.unsaved.messages))
		st.unsaved.bytes += m.wholeSize()
		st.unsaved.messages = append(st.unsaved.messages, m)
	}
}

// unreference releases one reference to m, which may be nil. After the last reference is released, the next checkpoint
// deletes the message.
func (st *state) unreference(m *message) {
	if m == nil {
		return
	}
	m.references--
	if m.references > 0 {
		return
	}
	st.stored--
	st.forgetTracked(m)
	if m.saved {
		st.unsaved.messages = append(st.unsaved.messages, m)
		st.unsaved.others++
	} else {
		st.unsaved.messages[m.unsavedAt] = nil // its memory is free before the next checkpoint
		st.unsaved.bytes -= m.wholeSize()
	}
}

// unretain releases the reference of a retained message, which may be nil. If queues still have the message, the next
// checkpoint evicts it.
func (st *state) unretain(m *message) {
	if m != nil {
		m.retained = false
		if m.saved && m.references > 1 {
			st.unsaved.messages = append(st.unsaved.messages, m)
		}
		st.unreference(m)
	}
}
