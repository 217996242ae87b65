package replicated

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Every node has to store every message that any node accepts. A node that is short of disk space or memory refuses
// messages that would worsen the shortage, and informs the other nodes. The other nodes refuse such messages only when
// the nodes with room are no longer a majority. All nodes continue to deliver messages.

const (
	roomPeriod = 200 * time.Millisecond
	// noticeTime is how many milliseconds a node counts as full after it has said so.
	noticeTime = 3000
	// A queued message takes messageCost bytes of memory once, and entryCost bytes for each queue that holds it.
	messageCost, entryCost = 64, 20
)

// LeastFree returns the free space below which a node stops, because the log could fail in the middle of a write.
func LeastFree(minFree int64) int64 { return minFree / 8 }

var errNoMemory = fmt.Errorf("the queues fill half of a node's limits.memory: %w", store.ErrQuota)

// room tracks whether the nodes have enough disk space and memory to store more messages.
type room struct {
	memory budget.Memory // of which the burst room is a share; it never changes

	refusal    atomic.Pointer[error] // why messages are refused; nil if there is room
	own        atomic.Pointer[error] // the last result of shortage
	free       atomic.Int64          // on the disk of this node; -1: unknown
	allowance  store.Allowance
	noMajority atomic.Bool // too many other nodes are short of room
	tight      atomic.Bool // this node is nearly short of room, see skipsHistory

	mu      sync.Mutex
	heard   map[string]notice // by node
	tightAt map[string]int64  // when a node last said that it is nearly short of room, by the identifier of its history
}

type notice struct {
	at  int64
	why error
}

// shortages lists the reasons why a node can be full. Nodes send each other an index into this list.
var shortages = []error{store.ErrFull, errNoMemory}

func (e *Engine) serveFull(data []byte) ([]byte, error) {
	if len(data) == 0 || int(data[0]) >= len(shortages) {
		return nil, store.ErrDamaged
	}
	e.room.mu.Lock()
	defer e.room.mu.Unlock()
	put(&e.room.heard, string(data[1:]), notice{e.now(), shortages[data[0]]})
	return nil, nil
}

func (e *Engine) serveTight(node []byte) ([]byte, error) {
	e.room.mu.Lock()
	defer e.room.mu.Unlock()
	put(&e.room.tightAt, store.HistoryOf(string(node)), e.now())
	return nil, nil
}

// skipsHistory reports whether new messages should bypass s while disk space or memory is scarce. s is the queue that
// feeds one node's message history. The caller holds Engine.mu.
//
// The queue is bypassed if its node is down or nearly out of room, because the queue would then only grow. The other
// nodes still record the messages in their histories, from which the gap is filled later.
func (e *Engine) skipsHistory(s *session) bool {
	if s.clientID == store.HistoryOf(e.net.Name()) {
		return e.room.tight.Load()
	}
	e.room.mu.Lock()
	defer e.room.mu.Unlock()
	at, said := e.room.tightAt[s.clientID]
	return s.node == nil || (said && e.now()-at < noticeTime)
}

// watchRoom periodically measures this node's disk and memory, tells the other nodes about a shortage, and decides
// whether messages are refused. It runs until the engine stops.
func (e *Engine) watchRoom() {
	for range clock.Ticks(e.life.Done(), roomPeriod) {
		own := e.shortage(e.ownShortage())
		e.room.own.Store(&own)
		if own != nil {
			for _, node := range e.net.Peers() {
				_ = e.net.Send(node, "full", append([]byte{byte(slices.Index(shortages, own))}, e.net.Name()...)) // it is repeated
			}
		}
		if e.room.tight.Load() {
			for _, node := range e.net.Peers() {
				_ = e.net.Send(node, "tight", []byte(e.net.Name())) // it is repeated
			}
		}
		full, why := e.shortageOfOthers()
		e.room.noMajority.Store(why != nil)
		if own != nil {
			why = own
			full = []string{e.net.Name()}
		}
		switch was := e.room.refusal.Load(); {
		case why == nil && was != nil:
			e.room.refusal.Store(nil)
			e.room.allowance.Reset()
			e.o.Logger.Info("the cluster has room again; durable messages are accepted")
		case why != nil && (was == nil || *was != why):
			e.room.refusal.Store(&why)
			e.o.Logger.Error("the cluster has no room; durable messages are rejected", "nodes", full, "why", why)
		}
	}
}

// ownShortage returns one of shortages while this node cannot store messages, and otherwise nil.
func (e *Engine) ownShortage() error {
	if own := e.room.own.Load(); own != nil {
		return *own
	}
	return nil
}

// describeShortage says why this node cannot store messages, or returns "".
func (e *Engine) describeShortage() string {
	switch e.ownShortage() {
	case store.ErrFull:
		return fmt.Sprintf("it cannot store messages, because its disk is short of room (disk.min_free is %d MiB)", e.o.MinFree>>20)
	case errNoMemory:
		return "it cannot store messages, because the queues fill half of its limits.memory"
	}
	return ""
}

// LeftBehind returns an error while this node cannot store messages, and a majority of the nodes can. Clients are then
// better served by another node. Without such a majority it returns nil, because subscribers must be able to connect
// and empty their queues.
func (e *Engine) LeftBehind() error {
	shortage := e.describeShortage()
	if shortage == "" || e.othersWithRoom() < e.net.Majority() {
		return nil
	}
	return errors.New(shortage)
}

// othersWithRoom returns how many other nodes are running, and have not reported a shortage.
func (e *Engine) othersWithRoom() (count int) {
	peers := e.net.Peers()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.room.mu.Lock()
	defer e.room.mu.Unlock()
	for _, n := range e.state.Load().nodes {
		if _, full := e.room.heard[n.name]; !full && n.up && slices.Contains(peers, n.name) {
			count++
		}
	}
	return count
}

// shortage returns an error if this node is short of disk space or memory. The argument is the result of the previous
// call. To avoid flapping, a shortage ends only when the room exceeds the threshold by a quarter.
func (e *Engine) shortage(was error) error {
	margin := func(of error, n int64) int64 {
		if was == of {
			return n + n/4
		}
		return n
	}
	tight := false
	defer func() { e.room.tight.Store(tight) }()
	if free := e.measureDisk(); free >= 0 {
		tight = free < sess.HistoryFloor(e.o.MinFree)
		e.room.free.Store(free)
		if free < LeastFree(e.o.MinFree) {
			e.stop(fmt.Errorf("the disk of %s has only %d MiB left", e.o.Dir, free>>20))
		}
		if free < margin(store.ErrFull, e.o.MinFree) {
			return store.ErrFull
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	used := e.state.Load().queueMemory() + e.Ledger().Usage().Pinned
	tight = tight || (e.o.Memory > 0 && used > tightMemory(int64(e.o.Memory)))
	if e.o.Memory > 0 && margin(errNoMemory, used) > int64(e.o.Memory)/2 {
		return errNoMemory
	}
	return nil
}

// measureDisk returns the free space on the disk of this node, or -1 if the file system does not report it.
func (e *Engine) measureDisk() int64 {
	usage, err := cmp.Or(e.o.FS, vfs.Default).GetDiskUsage(e.o.Dir)
	if err != nil {
		return -1
	}
	return int64(usage.AvailBytes)
}

// queueMemory estimates the memory that all queues take.
func (st *state) queueMemory() int64 {
	return (st.stored-int64(len(st.retained)))*messageCost + st.queued*entryCost
}

// tightMemory returns how much memory the queues may use before a node with the given memory limit counts as nearly out
// of room.
func tightMemory(limit int64) int64 { return limit / 8 * 3 }

// shortageOfOthers returns the other nodes that are short of disk or memory, and the reason. It returns nothing as long
// as the remaining nodes are a majority.
func (e *Engine) shortageOfOthers() (full []string, why error) {
	e.room.mu.Lock()
	defer e.room.mu.Unlock()
	for _, node := range sortedKeys(e.room.heard) {
		if n := e.room.heard[node]; e.now()-n.at < noticeTime {
			why = n.why
			full = append(full, node)
		} else {
			delete(e.room.heard, node)
		}
	}
	if why == nil {
		return nil, nil
	}
	others := slices.DeleteFunc(slices.Clone(e.net.Peers()), func(node string) bool { return slices.Contains(full, node) })
	if 1+len(others) >= e.net.Majority() {
		return nil, nil
	}
	return full, why
}

// checkRoom returns an error if the message in r must be refused for lack of disk space or memory.
//
// In two cases the message is accepted, but is kept out of a queue that has no room: if the message has QoS 0, and if
// the queue feeds a history. checkRoom then adds the queue's session to r.forbidden.
func (e *Engine) checkRoom(r *record) error {
	why := e.room.refusal.Load()
	if why == nil && !e.room.tight.Load() {
		return nil
	}
	m := r.msg
	st := e.state.Load()
	usesAllowance := why != nil && m.Retain()
	old := e.RetainedMessage(string(m.Topic()))
	if usesAllowance && !e.room.allowance.Covers(m, old) {
		return *why
	}
	size := int(store.WholeSize(m))
	e.mu.Lock()
	lasting := slices.DeleteFunc(st.candidates(m, false), func(s *session) bool {
		switch {
		case s.isHistory(): // without a majority that has room, a further message would endanger the cluster
			return !e.room.noMajority.Load() && !e.skipsHistory(s)
		case why == nil || s.expiry == 0 || s.isIn(r.forbidden):
			return true
		case m.QoS() == 0:
			return !s.isForward() && !st.rules.QueueQoS0
		}
		return *why == store.ErrFull && s.node != nil && sess.KeepsUp(s.queue.messages+len(s.inflight), s.queue.bytes, size)
	})
	e.mu.Unlock()
	refuses := slices.ContainsFunc(lasting, func(s *session) bool { return !s.isHistory() })
	if refuses && m.QoS() > 0 {
		return *why
	}
	if usesAllowance {
		e.room.allowance.Charge(m, old)
	}
	for _, s := range lasting {
		r.forbidden = append(r.forbidden, s.number)
		e.o.Dropped(s.clientID, m, store.DiskFull)
	}
	slices.Sort(r.forbidden)
	r.forbidden = slices.Compact(r.forbidden)
	return nil
}

// isHistory reports whether the session is the history of a node.
func (s *session) isHistory() bool { return store.IsHistoryOfNode(s.clientID) }
