package transport

import (
	"container/list"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

// This file decides when a TLS handshake may start. A handshake needs a slot, which limits the memory, and a turn on a
// processor for its signature. It waits for both in one queue, before any expensive work is done for it.

const (
	// computingPerCore limits the handshakes that compute their first answer. Otherwise all other goroutines would wait
	// behind a thousand signatures at each step, and a cluster would lose its leader.
	computingPerCore = 4

	// A handshake that computes for longer than minComputeTime probably waits for a callback, and gives up its turn. If
	// the processors are busy, it may just be slow, and keeps its turn for up to maxComputeTime.
	minComputeTime = 100 * time.Millisecond
	maxComputeTime = 2 * time.Second
)

// handshakeQueue limits the number of running handshakes, and holds those that wait.
type handshakeQueue struct {
	slots          func() int // returns the current limit on running handshakes
	maxComputing   int
	maxOrderlyWait time.Duration // see pick
	processorsBusy func() bool

	mu        sync.Mutex // locked before tlsConn.mu
	running   int
	computing int       // of running
	waiting   list.List // of *ticket, the oldest first
	suspects  list.List // like waiting, for tickets that start only when waiting is empty
	lostOne   bool      // a handshake has left the queue without a slot since the queue was last empty
}

// ticket is the place of a handshake in the queue.
type ticket struct {
	arrived   time.Time // when the ClientHello reached this machine
	isSuspect bool      // see stalledAddresses
	notify    func()    // called when the handshake gets a slot after waiting

	// Guarded by handshakeQueue.mu.
	element *list.Element // nil unless the handshake is waiting
	hasSlot bool
}

// enter reports whether k has a slot and a turn to compute. If not, k waits for them. It may be called again.
func (q *handshakeQueue) enter(k *ticket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case k.hasSlot, k.element != nil:
	case q.queued() == 0 && q.hasRoom():
		q.lostOne = false
		q.reserve(k)
	default:
		k.element = q.listOf(k).PushBack(k)
		q.startWaiting()
	}
	return k.hasSlot
}

// cancel removes a handshake that will not start. If it already has a slot, the next one gets it.
func (q *handshakeQueue) cancel(k *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case k.element != nil:
		q.listOf(k).Remove(k.element)
		k.element = nil
	case k.hasSlot:
		k.hasSlot = false
		q.running--
		q.computing--
	default:
		return
	}
	q.lostOne = true
	q.startWaiting()
}

// compute is called by the goroutine of a handshake when it starts. The returned function ends its turn to compute,
// and may be called again.
func (q *handshakeQueue) compute() (done func()) {
	runtime.Gosched() // or the handshakes would pass the processor to each other, ahead of all other goroutines
	release := sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.computing--
		q.startWaiting()
	})
	latest := time.AfterFunc(maxComputeTime, release)
	earliest := time.AfterFunc(minComputeTime, func() {
		if !q.processorsBusy() {
			release()
		}
	})
	return func() {
		earliest.Stop()
		latest.Stop()
		release()
	}
}

// finish releases the slot of a handshake that has ended.
func (q *handshakeQueue) finish() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running--
	q.startWaiting()
}

// size returns the number of handshakes that are running or waiting.
func (q *handshakeQueue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running + q.queued()
}

// lacksSlots reports whether handshakes are waiting and all slots are in use.
func (q *handshakeQueue) lacksSlots() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queued() > 0 && q.running >= q.slots()
}

func (q *handshakeQueue) queued() int { return q.waiting.Len() + q.suspects.Len() }

func (q *handshakeQueue) listOf(k *ticket) *list.List {
	if k.isSuspect {
		return &q.suspects
	}
	return &q.waiting
}

func (q *handshakeQueue) hasRoom() bool {
	return q.computing < q.maxComputing && q.running < q.slots()
}

func (q *handshakeQueue) reserve(k *ticket) {
	q.running++
	q.computing++
	k.hasSlot = true
}

// startWaiting gives the free slots to waiting handshakes.
func (q *handshakeQueue) startWaiting() {
	for q.queued() > 0 && q.hasRoom() {
		k := q.pick()
		q.listOf(k).Remove(k.element)
		k.element = nil
		q.reserve(k)
		k.notify()
	}
}

// pick returns the handshake that goes next. Normally that is the oldest, so that no client starves. If the server
// cannot keep up, the oldest client is always the one that is about to give up. Then the newest goes first, because it
// has the most time left.
func (q *handshakeQueue) pick() *ticket {
	from := &q.waiting
	if from.Len() == 0 {
		from = &q.suspects
	}
	oldest := from.Front().Value.(*ticket)
	if q.lostOne || time.Since(oldest.arrived) > q.maxOrderlyWait {
		return from.Back().Value.(*ticket)
	}
	return oldest
}

const runnableMetric = "/sched/goroutines/runnable:goroutines"

// goroutinesWait reports whether there is a goroutine waiting for each processor.
func goroutinesWait() bool {
	sample := []metrics.Sample{{Name: runnableMetric}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() >= uint64(runtime.GOMAXPROCS(0))
}
