package mesh

import (
	"reflect"
	"sync"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// The log of a deposed leader can end in entries that were never committed. NATS removes one of them each time the node
// asks to catch up. The rest of the answer then makes the node ask again, but at an address where the leader ignores
// that. NATS gives such a request up after two seconds. The rewinder does it sooner.
const (
	rewindPatience = 20 * time.Millisecond
	maxRewindTries = 3 // for one entry, because the answer may only be slow
)

// rewinder notices that a node which removes entries waits in vain.
type rewinder struct {
	index uint64
	since time.Time
	tries int // that are left
}

// due reports whether the request to catch up should be given up now.
func (r *rewinder) due(now time.Time, g server.RaftzGroup) bool {
	switch {
	case g.PIndex < r.index:
		r.tries = maxRewindTries
	case g.PIndex > r.index:
		r.tries = 0
	}
	if g.PIndex != r.index || !g.CatchingUp {
		r.index, r.since = g.PIndex, now
	}
	if r.tries == 0 || now.Sub(r.since) < rewindPatience<<(2*(maxRewindTries-r.tries)) {
		return false
	}
	r.since = now
	r.tries--
	return true
}

// cancelCatchup needs the lock of the Raft node. Like the names in timers.go, it is not part of NATS' API.
//
//go:linkname cancelCatchup github.com/nats-io/nats-server/v2/server.(*raft).cancelCatchup
func cancelCatchup(raft unsafe.Pointer)

// restartCatchup makes the node ask again at the leader's next message. It does not change the log.
func (m *Mesh) restartCatchup(group string) bool {
	n, ok := lookupRaftNode(m.server, group).(sync.Locker)
	if !ok || reflect.TypeOf(n).String() != "*server.raft" {
		return false
	}
	n.Lock()
	defer n.Unlock()
	cancelCatchup(reflect.ValueOf(n).UnsafePointer())
	return true
}
