package broker

import (
	"sync/atomic"
	"time"
)

// Options.DefaultInflight protects slow clients, which acknowledge steadily. A client that acknowledges in batches,
// such as Telegraf, would get only one such window for each batch. This file lifts the limit for it.

// batchPause is the time without an acknowledgement after which a client counts as acknowledging in batches.
const batchPause = 2 * time.Second

// defaultWindowHint is logged for a subscriber that cannot keep up while Options.DefaultInflight applies to it.
const defaultWindowHint = "limits.default_inflight limits the rate of this client"

// widenForBatches lifts Options.DefaultInflight if the acknowledgements in w.acks end a pause with a full window.
func (c *conn) widenForBatches(w *worker) {
	const both = markDefaultWindow | markFullWindow
	s := c.s
	if s.marks.Load()&both != both || len(w.acks) == 0 {
		return
	}
	waitsSince, known := w.b.fullWindows.Load(s)
	if !known {
		return
	}
	pause := w.nowNano - waitsSince.(*atomic.Int64).Swap(w.nowNano) // a PUBREC ends a pause, although the window stays full
	if pause < int64(batchPause) {
		return
	}
	own := &w.opts.defaultQuota
	if len(w.opts.Quotas) > 0 {
		own = w.opts.quotaFor(c.sharedClient())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fillsDefaultWindow() {
		s.out.Send.Max = max(s.out.Send.Max, own.MaxInflight)
		s.marks.And(^uint32(markDefaultWindow))
	}
}

// fillsDefaultWindow reports whether it is Options.DefaultInflight that holds back the session's messages, rather than
// a quota or the limit on bytes. The caller holds s.mu.
func (s *session) fillsDefaultWindow() bool {
	send := &s.out.Send
	return s.marks.Load()&markDefaultWindow != 0 && send.Max > 0 && send.Live() >= int(send.Max)
}
