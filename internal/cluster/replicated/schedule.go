package replicated

// This file decides which records go into the writer's next block. A record passes three lanes, and usually waits in
// none of them:
//
//  1. partLane lets only a few large messages be underway at a time, because each node keeps their parts in memory.
//  2. broadcastLane holds back broadcasts while the state has many.
//  3. mainLane holds back messages while the log is the bottleneck, and messages with many subscribers.
//
// A record also waits wherever an earlier record of its source does. All methods need the writer's lock.

const (
	// heavyWork is the estimated work from which a record has to wait for its turn. The unit is one message for one
	// session.
	heavyWork = 64
	// bytesPerWork converts work into the cost of a record, which is measured in bytes.
	bytesPerWork = fullBlock / blockWork
	// maxReleasedParts is how many parts may wait in the lanes after partLane. They fill one block. More would
	// give large messages a greater share of the log, at the expense of busy senders of small ones.
	maxReleasedParts = blockWork/partWork + 1
	// maxWaiting is how many bytes may wait for the log before messages are refused.
	maxWaiting = 256 << 20

	// The window limits the bytes of messages in flight. Raft's heartbeats wait behind them, so a large window on a
	// slow link causes elections. A small window would waste the time of slow disks and distant nodes.
	minWindow     = 96 << 10
	initialWindow = 192 << 10
	maxWindow     = maxInFlight * fullBlock
	windowGrowth  = 4 // so many confirmed bytes add one to the window
)

// backlog returns the bytes that wait for the log.
func (w *writer) backlog() int64 {
	return int64(w.bytes + w.partLane.bytes + w.broadcastLane.bytes + w.mainLane.bytes)
}

// backlogOf returns the bytes that a source has in the lanes.
func (w *writer) backlogOf(source uint64) int {
	return w.partLane.bytesOf(source) + w.broadcastLane.bytesOf(source) + w.mainLane.bytesOf(source)
}

// refuses reports whether too much waits for the log to accept the message in r. Above the limit there is a reserve of
// a quarter. A source may hold half of what is left of it, so the heaviest source is refused first.
func (w *writer) refuses(r *record) bool {
	limit := w.memory.Share(maxWaiting)
	waiting := w.backlog()
	if waiting <= limit {
		return false
	}
	own := len(r.msg.Bytes()) + w.backlogOf(r.source())
	reserve := limit + limit/4 - waiting
	return r.source() == 0 || int64(own) > reserve/2
}

// work estimates the cost of applying r. The unit is one message for one session.
func (w *writer) work(r *record) int {
	switch {
	case r.kind == kindWithdraw:
		return 1 + len(r.withdrawal.entries)*removalWork
	case r.rows != nil:
		return 1 + (len(r.rows.Rows)+len(r.rows.Messages))*rowWork
	case w.matches == nil:
	case r.tracking != nil:
		return 1 + len(w.matches.Find(r.msg.Topic()).Subs)*(1+rowWork)
	case r.kind == kindPublish || r.kind == kindPublishWill || (r.kind == kindSettleWill && r.msg != nil):
		return 1 + len(w.matches.Find(r.msg.Topic()).Subs)
	case r.kind == kindSetQuotas:
		return sessionWork * len(*r.quotas)
	case r.presence != "":
		return presenceWork + len(w.matches.Find([]byte(r.presence)).Subs)
	case r.kind == kindClaim || r.kind == kindDetach || r.kind == kindSubscribe:
		return sessionWork
	}
	return 1
}

// passLanes adds a record to the last block, unless it has to wait in a lane. size is the size of the record. Of a
// split record, the first part has the whole size and the others have 0, so that they leave partLane together.
func (w *writer) passLanes(x pendingRecord, size int) {
	if x.part || w.partLane.mustFollow(&x) {
		w.hold(&w.partLane, x, size)
	} else {
		w.passBroadcastLane(x)
	}
}

func (w *writer) passBroadcastLane(x pendingRecord) {
	if x.work >= broadcastFrom || w.broadcastLane.mustFollow(&x) {
		w.hold(&w.broadcastLane, x, x.work)
	} else {
		w.passMainLane(x)
	}
}

func (w *writer) passMainLane(x pendingRecord) {
	if x.retains != 0 {
		w.mainLane.flushRetained(&x, w.enter)
	}
	if x.isMessage() && !w.windowIsOpen() {
		w.saturated = true
	}
	switch {
	case x.part:
		w.hold(&w.mainLane, x, len(x.encoded))
	case x.work >= heavyWork, w.saturated && x.isMessage(), w.mainLane.mustFollow(&x):
		w.hold(&w.mainLane, x, max(len(x.encoded), x.work*bytesPerWork))
	default:
		w.enter(x)
	}
}

func (w *writer) hold(l *lane, x pendingRecord, cost int) {
	l.add(x, cost)
	if w.inFlight < maxInFlight {
		signal(w.wake)
	}
}

// windowIsOpen reports whether the next block may take another message.
func (w *writer) windowIsOpen() bool {
	return !w.congested && w.unsent.bytes < w.window/maxInFlight && w.bytesInFlight < w.window
}

// fillBlock moves records from the lanes into the next block.
func (w *writer) fillBlock() {
	for !w.partLane.isEmpty() && w.broadcastLane.parts+w.mainLane.parts < maxReleasedParts {
		w.passBroadcastLane(w.partLane.take())
	}
	if !w.crowded.Load() && w.mainLane.broadcasts == 0 {
		for work := 0; work < blockWork && !w.broadcastLane.isEmpty(); {
			x := w.broadcastLane.take()
			work += x.work
			w.passMainLane(x)
		}
	}
	share := blockWork / int(1+w.rivals.Load())
	for !w.mainLane.isEmpty() && w.windowIsOpen() && w.unsent.heavyWork < share {
		w.enter(w.mainLane.take())
	}
	w.saturated = !w.mainLane.isEmpty() && !w.windowIsOpen()
}

// setCongested closes the window while the links are congested, and halves it each time that begins.
func (w *writer) setCongested(congested bool) {
	if congested && !w.congested {
		w.window = max(w.window/2, minWindow)
	}
	w.congested = congested
}

// growWindow is called for each confirmed block. The window grows only while it is the limit.
func (w *writer) growWindow(b *block) {
	if w.saturated && !w.congested {
		w.window = min(w.window+b.load.bytes/windowGrowth, maxWindow)
	}
}
