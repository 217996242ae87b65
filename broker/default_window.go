package broker

import (
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
)

// Options.DefaultInflight protects slow clients. A client that acknowledges in batches, such as Telegraf, would get
// only one such window per batch, so this file lifts the limit for it. Both kinds of client pause with a full window.
// The batch consumer then acknowledges most of the window at once, and the slow client one message at a time.

const (
	// batchPause is the shortest time without an acknowledgement that counts as a pause.
	batchPause = 2 * time.Second
	// batchTime is the time after a pause in which the client must acknowledge its batch. It allows for a round
	// trip on a slow link, during which the client's TCP stack may hold back all but the first acknowledgement.
	batchTime = time.Second
)

// defaultWindowHint is logged for a subscriber that cannot keep up while Options.DefaultInflight applies to it.
const defaultWindowHint = "limits.default_inflight applies to this client: " + judge.WindowAdvice

// fullWindow describes a connected session whose window has been full.
type fullWindow struct {
	since atomic.Int64 // when the window filled up or the client last answered, in Unix nanoseconds

	// Only the owner of the connection uses these fields.
	pauseEnd    int64 // when the last pause ended, in Unix nanoseconds
	missingAcks int   // how many more acknowledgements must follow that pause to complete a batch
}

// widenForBatches lifts Options.DefaultInflight if the acknowledgements in w.acks complete a batch.
func (c *conn) widenForBatches(w *worker) {
	s := c.s
	if s.marks.Load()&markDefaultWindow == 0 || len(w.acks) == 0 {
		return
	}
	window, known := w.b.fullWindows.Load(s)
	if !known {
		return
	}
	isBatch := window.(*fullWindow).countAcks(s, len(w.acks), w.nowNano)
	if !isBatch {
		return
	}
	own := &w.opts.defaultQuota
	if len(w.opts.Quotas) > 0 {
		own = w.opts.quotaFor(c.sharedClient())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.Send.Max > 0 {
		s.out.Send.Max = max(s.out.Send.Max, own.MaxInflight)
		s.marks.And(^uint32(markDefaultWindow))
	}
}

// countAcks records that n acknowledgements have arrived, and reports whether they complete a batch.
func (x *fullWindow) countAcks(s *session, n int, now int64) (isBatch bool) {
	if s.marks.Load()&markFullWindow != 0 {
		pause := now - x.since.Swap(now) // a PUBREC ends a pause, although the window stays full
		if pause >= int64(batchPause) {
			x.pauseEnd = now
			x.missingAcks = s.batchSize()
		}
	}
	if x.missingAcks <= 0 || now-x.pauseEnd > int64(batchTime) {
		return false
	}
	x.missingAcks -= n
	return x.missingAcks <= 0
}

// batchSize returns the number of acknowledgements that make a batch after a pause, or 0 if no batch can follow.
// That is three quarters of the window, because a consumer may keep its newest messages for the next batch.
//
// A batch of PUBCOMPs does not count. Paho for Python runs its handler when it receives a PUBREL, and writes the
// PUBCOMPs for a whole window together, so a slow handler would look like a batch consumer.
func (s *session) batchSize() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fillsDefaultWindow() || s.awaitsPubcomp() {
		return 0
	}
	window := int(s.out.Send.Max)
	return window - window/4
}

// fillsDefaultWindow reports whether it is Options.DefaultInflight that holds back the session's messages, rather than
// a quota or the limit on bytes. The caller holds s.mu.
func (s *session) fillsDefaultWindow() bool {
	send := &s.out.Send
	return s.marks.Load()&markDefaultWindow != 0 && send.Max > 0 && send.Live() >= int(send.Max)
}

// awaitsPubcomp reports whether the client has yet to answer a PUBREL. The caller holds s.mu.
func (s *session) awaitsPubcomp() bool {
	for id, x := range s.out.Send.Unacked {
		if id == 0 { // the queued messages follow
			break
		}
		if x.State == qos.Released {
			return true
		}
	}
	return false
}
