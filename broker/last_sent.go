package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

// A client whose connections keep breaking may fail at a certain message. To find that message, the broker records
// what it sends to a client whose previous connection broke. Any other client costs no memory, and the test of a bit
// for each message.

// startRecording returns markRecorded if the messages to this connection must be recorded, and otherwise 0.
func (c *conn) startRecording(w *worker) (mark uint32) {
	if c.isForward() || !c.b.recent.BrokeRecently(c.s.ClientID()) {
		return 0
	}
	c.b.recorders.Start(c.s, w.nowNano, int(w.opts.budget().Share(recent.MaxRecorders)))
	return markRecorded
}

// recordSent records a message that was sent to a session with markRecorded. The caller holds s.mu.
func (w *worker) recordSent(s *session, p *packet.Publish, f *sendOptions) {
	if !w.b.recorders.Note(s, p.Topic(), len(p.Payload()), f.retain(), w.nowNano) {
		s.marks.And(^uint32(markRecorded))
	}
}

// stopRecording returns what was last sent to a connection that has ended, or nil if that is not known.
func (c *conn) stopRecording(w *worker) *event.LastSent {
	if c.s.marks.And(^uint32(markRecorded))&markRecorded == 0 {
		return nil
	}
	return c.b.recorders.Stop(c.s, w.nowNano)
}
