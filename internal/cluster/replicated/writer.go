package replicated

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// MaxPacket is the size of the largest packet that fits into the log.
const MaxPacket = 20 << 20

const (
	maxRecord = MaxPacket + 1<<20
	// fullBlock is the size in bytes at which a block accepts no more records.
	fullBlock = 256 << 10
	// maxInFlight is how many blocks may be proposed but not yet applied. It is small because a block costs the same
	// whatever its size, and records accumulate while earlier blocks are committed.
	maxInFlight = 2

	// In milliseconds.
	heartbeatPeriod = 1000
	firstResend     = 700
	lastResend      = 3000
	// slowLine is the speed, in bytes a millisecond, at which the blocks of a node may pass a narrow and busy line.
	slowLine = 100

	// tick is how long an acknowledgement waits for other records to share its block.
	tick = 20 * time.Millisecond
)

var (
	errTooLarge   = fmt.Errorf("too large for the cluster's log: %w", store.ErrQuota)
	errLogTooSlow = fmt.Errorf("too much waits for the cluster's log: %w", store.ErrQuota)
)

// writer collects the records of this node in blocks, and keeps each block until the node has applied it.
type writer struct {
	wake   chan struct{} // buffered, for one wake-up
	format func() uint8  // is called with the lock, so that it covers all records that were added
	memory budget.Memory
	// The messages that are not applied yet, and the size of the cluster; see fill.go.
	messages, messageBytes, nodes atomic.Int64
	crowded                       atomic.Bool  // the state has manyBroadcasts
	rivals                        atomic.Int64 // see state.otherSendersOfParts

	mu           sync.Mutex
	incarnation  uint64
	numbered     uint64   // blocks so far
	largeRecords uint64   // records that were split so far
	blocks       []*block // the first inFlight of them were proposed
	inFlight     int
	bytes        int
	progress     int64 // when a block was last applied, or sent without one before it
	resendAfter  int64 // how long after that the blocks are sent again
	record       record
	scratch      codec
	spare        []byte // room for the records of the next block
	lastWaiters  int    // how many the last block had

	// See schedule.go.
	partLane, broadcastLane, mainLane lane

	matches       *route.Cache[*subscriber] // nil: all messages count as light
	window        int
	bytesInFlight int       // of messages and their parts
	unsent        blockLoad // of the blocks that were not proposed yet
	congested     bool
	saturated     bool // messages wait for the window, so new ones have to wait for their turn
}

// blockLoad is the part of a block that the lanes limit.
type blockLoad struct {
	bytes     int // of messages and their parts
	heavyWork int // of the records that have at least heavyWork
}

type block struct {
	records                codec // until it is encoded
	size                   int   // of the records
	count                  int
	work                   int // see blockWork
	load                   blockLoad
	messages, messageBytes int64
	waiters                []waiter
	urgent                 bool
	encoded                []byte
}

// waiter waits for the result of a record.
type waiter struct {
	index        int // of the record in its block
	completer    store.Completer
	token        uint64
	err          error
	needsBarrier bool // the other nodes must know the result first; see barrier
}

// restart discards all blocks and starts numbering blocks from 1 under a new incarnation. It returns the discarded
// blocks.
func (w *writer) restart() (abandoned []*block) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partLane.drain(w.passBroadcastLane)
	w.broadcastLane.drain(w.passMainLane)
	w.mainLane.drain(w.enter)
	w.window = initialWindow
	w.bytesInFlight = 0
	w.unsent = blockLoad{}
	abandoned = w.blocks
	w.messages.Store(0)
	w.messageBytes.Store(0)
	w.incarnation = rand.Uint64()
	w.numbered = 0
	w.blocks = nil
	w.inFlight = 0
	w.bytes = 0
	_ = w.addLocked(record{kind: kindGoodbye}, nil, 0) // it is small
	w.blocks = append(w.blocks, new(block))            // the hello stays alone
	return abandoned
}

// add adds a record to the next block. c may be nil.
func (w *writer) add(r record, c store.Completer, token uint64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.addLocked(r, c, token)
}

func (w *writer) addLocked(r record, c store.Completer, token uint64) error {
	if (r.kind == kindPublish || r.kind == kindQueueSys) && w.refuses(&r) {
		return errLogTooSlow
	}
	w.record = r // r itself would move to the heap
	w.scratch.record(&w.record)
	encoded := w.scratch.b
	w.record = (record{})
	w.scratch.b = encoded[:0]
	if cap(encoded) > fullBlock {
		w.scratch.b = nil
	}
	if len(encoded) > maxRecord {
		return errTooLarge
	}
	x := pendingRecord{encoded: encoded, completer: c, token: token, source: r.source(), work: w.work(&r), urgent: r.isUrgent()}
	if r.kind == kindPublish {
		x.messageBytes = int32(len(encoded))
		w.messages.Add(1)
		w.messageBytes.Add(int64(x.messageBytes))
	}
	if (r.kind == kindPublish || r.kind == kindPublishWill) && r.msg.Retain() {
		x.retains = checksum(r.msg.Topic()) | 1
	}
	x.last = r.kind == kindGoodbye
	if len(encoded) > largeRecord {
		x.encoded = w.addLeadingParts(&r, encoded)
		w.passLanes(x, 0)
	} else {
		w.passLanes(x, len(encoded))
	}
	return nil
}

// isUrgent reports whether r cannot wait for other records to share its block.
func (r *record) isUrgent() bool {
	return r.kind != kindAck && r.kind != kindSettleDirect
}

// enter adds a record to the last block.
func (w *writer) enter(x pendingRecord) {
	if n := len(w.blocks); n == w.inFlight || w.blocks[n-1].size >= fullBlock || w.blocks[n-1].work >= blockWork {
		w.blocks = append(w.blocks, &block{records: codec{b: w.spare}, waiters: make([]waiter, 0, w.lastWaiters)})
		w.spare = nil
	}
	b := w.blocks[len(w.blocks)-1]
	b.records.bytes(x.encoded)
	size := len(b.records.b) - b.size
	w.bytes += size
	b.size += size
	b.work += x.work
	if x.messageBytes > 0 {
		b.messages++
		b.messageBytes += int64(x.messageBytes)
	}
	if x.work >= heavyWork {
		b.load.heavyWork += x.work
		w.unsent.heavyWork += x.work
	}
	if x.isMessage() {
		b.load.bytes += size
		w.unsent.bytes += size
	}
	if x.completer != nil {
		b.waiters = append(b.waiters, waiter{index: b.count, completer: x.completer, token: x.token})
	}
	b.count++
	if !b.urgent && x.urgent {
		b.urgent = true
		signal(w.wake)
	}
}

// estimateWith makes the writer use the subscriptions of st to estimate how expensive a message is to apply.
func (w *writer) estimateWith(st *state) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.matches = route.NewCache(st.subscribers, int(w.memory.Share(route.CacheSlots)))
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// oldest returns this node's oldest block in flight if h is that block's header, and nil otherwise.
func (w *writer) oldest(h header) *block {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight == 0 || h.incarnation != w.incarnation || h.number != w.numbered-uint64(w.inFlight)+1 {
		return nil
	}
	return w.blocks[0]
}

// confirm removes the oldest block in flight, after this node has applied it.
func (w *writer) confirm(now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.growWindow(w.blocks[0])
	w.bytesInFlight -= w.blocks[0].load.bytes
	w.bytes -= w.blocks[0].size
	w.messages.Add(-w.blocks[0].messages)
	w.messageBytes.Add(-w.blocks[0].messageBytes)
	w.blocks[0] = nil
	w.blocks = w.blocks[1:]
	w.inFlight--
	w.progress = now
	w.resendAfter = firstResend
	signal(w.wake)
}

// sendTrigger says why the writer is looking for blocks to send.
type sendTrigger struct {
	now       int64
	tick      bool // blocks that are not urgent go, too
	due       bool // the state waits for the time to advance
	resend    bool
	congested bool // see Network.Congested
}

// due returns the encoded blocks to propose now, including blocks to resend. h is the template for their headers; due
// fills in the format, the incarnation and the number.
func (w *writer) due(h header, o sendTrigger) (send [][]byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setCongested(o.congested)
	if late := o.now-w.progress >= w.resendAfter+w.travelTime(); w.inFlight > 0 && (o.resend || late) {
		for _, b := range w.blocks[:w.inFlight] {
			send = append(send, b.encoded)
		}
		if late {
			w.progress = o.now
			w.resendAfter = min(2*w.resendAfter, lastResend)
		}
	}
	if len(w.blocks) == 0 && (o.due || o.now-w.progress >= heartbeatPeriod) {
		w.blocks = append(w.blocks, &block{urgent: true})
	}
	for w.inFlight < maxInFlight && (w.numbered != 1 || w.inFlight != 1) { // the hello stays alone
		w.fillBlock()
		if w.inFlight == len(w.blocks) {
			break
		}
		b := w.blocks[w.inFlight]
		if !b.urgent && !o.tick && w.inFlight == len(w.blocks)-1 {
			break
		}
		if w.inFlight == 0 {
			w.progress = o.now
			w.resendAfter = firstResend
		}
		w.unsent.bytes -= b.load.bytes
		w.unsent.heavyWork -= b.load.heavyWork
		w.bytesInFlight += b.load.bytes
		w.inFlight++
		w.numbered++
		h.format = w.format()
		h.incarnation = w.incarnation
		h.number = w.numbered
		b.encoded = encodeBlock(h, b.records.b)
		if room := cap(b.records.b); room > cap(w.spare) && room <= 2*fullBlock {
			w.spare = b.records.b[:0]
		}
		b.records.b = nil
		w.lastWaiters = len(b.waiters)
		send = append(send, b.encoded)
	}
	return send
}

// travelTime returns how many milliseconds the blocks in flight may need on the line. A repetition within that time
// would only slow them down.
func (w *writer) travelTime() int64 {
	bytes := 0
	for _, b := range w.blocks[:w.inFlight] {
		bytes += b.size
	}
	return min(int64(bytes/slowLine), lastResend)
}

// write proposes blocks until the engine ends.
func (e *Engine) write() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		var o sendTrigger
		select {
		case <-e.life.Done():
			return
		case <-e.writer.wake:
		case <-ticker.C:
			o.tick = true
		case <-e.net.Resend():
			o.resend = true
		}
		o.now = e.now()
		o.congested = e.net.Congested()
		h := header{node: e.net.Name(), time: o.now + e.offset.Load(), saved: e.saved.Load()}
		h.wall = e.wall().UnixMilli()
		o.due = o.tick && h.time >= e.nextDeadline.Load()
		for _, b := range e.writer.due(h, o) {
			e.net.Append(b)
		}
	}
}
