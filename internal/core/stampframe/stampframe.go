// Package stampframe encodes a frame that tells a forward's worker when the broker accepted a message and who published
// it. The frame is not part of MQTT, and is used only on in-process connections.
package stampframe

import (
	"encoding/binary"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// Property is the user property of a CONNECT that asks for a frame before each stored message.
	Property = "myelin-stamps"
	// FirstByte begins a frame. Its length follows, as in a control packet.
	FirstByte = byte(packet.AUTH) << 4

	head = 17 // the QoS, the LSN and the time
)

// Stamp says when the broker accepted a message and who published it.
type Stamp struct {
	store.Stamp
	LSN uint64     // for Forward.AwaitCommit
	QoS packet.QoS // of the publisher
}

// Append appends the frame of a stored message, which arrived in the given second.
func Append(b []byte, m *packet.Publish, lsn uint64, second time.Time) []byte {
	note := m.Note()
	b = binary.AppendUvarint(append(b, FirstByte), uint64(head+len(note)))
	b = binary.BigEndian.AppendUint64(append(b, byte(m.QoS())), lsn)
	b = binary.BigEndian.AppendUint64(b, uint64(second.UnixMilli()))
	return append(b, note...)
}

// Parse reads the body of a frame.
func Parse(body []byte) (s Stamp, ok bool) {
	if len(body) < head {
		return s, false
	}
	s.QoS = packet.QoS(body[0])
	s.LSN = binary.BigEndian.Uint64(body[1:])
	s.Stamp = store.StampIn(body[head:], s.LSN, int64(binary.BigEndian.Uint64(body[9:])))
	return s, true
}
