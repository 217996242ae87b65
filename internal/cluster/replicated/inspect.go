package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Status describes one node.
type Status struct {
	Position uint64 // of the last block that it has applied
	Digest   Digest // from the last Audit
	Relayed  uint64 `json:"Forwarded"` // QoS 0 messages that it has sent to other nodes; older nodes read that key
	Lost     uint64 // QoS 0 messages that were lost between nodes
	// StrayCopies counts where the last Audit has found that the outcomes of tracked messages do not match the queues.
	StrayCopies int `json:",omitempty"`

	Shortage    string        `json:",omitempty"` // why it cannot store messages
	ClockOffset time.Duration `json:",omitempty"` // how far its wall clock is ahead of those of the other nodes
	SlowSync    time.Duration `json:",omitempty"` // how long its disk needs for a sync, if that is too long
}

// Status returns the status of this node.
func (e *Engine) Status() Status {
	e.mu.Lock()
	defer e.mu.Unlock()
	return Status{
		Position: e.state.Load().position, Digest: e.digest, Relayed: e.relaying.sent.Load(), Lost: e.relaying.lost.Load(),
		Shortage: e.describeShortage(), ClockOffset: e.clockOffset(), SlowSync: e.syncs.slow(), StrayCopies: e.strayCopies,
	}
}

// Audit makes all nodes compute a digest of their state at the same position. It appears in their Status later.
func (e *Engine) Audit(ctx context.Context) error { return e.call(ctx, record{kind: kindAudit}) }

// auditLedger compares the rows of the ledger with the queues. Only the goroutine that applies blocks may call it.
func (e *Engine) auditLedger(st *state) {
	stray := st.strayCopies()
	if stray > 0 {
		e.o.Logger.Error("the outcomes of tracked messages do not match the queues", "copies", stray)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.strayCopies = stray
}

// RemoveNode forgets a node that is gone for good, and releases its sessions.
func (e *Engine) RemoveNode(ctx context.Context, name string) error {
	for {
		err := e.call(ctx, record{kind: kindRemoveNode, name: name})
		if err != errReleasing {
			return err
		}
		if err := clock.Sleep(ctx, tick); err != nil {
			return fmt.Errorf("wait until the clients of node %s count as disconnected: %w", name, err)
		}
	}
}

// Stats implements store.Engine. The figures cover the whole cluster, except for the free space, which is this node's.
func (e *Engine) Stats() store.Stats {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	s := store.Stats{Sessions: len(st.sessions), Queued: int(st.queued), QueuedBytes: st.queuedBytes, Err: e.Err()}
	s.Free = e.room.free.Load()
	s.Retained, s.RetainedBytes, s.RetainedProps = st.retainedIndex.RetainedSize()
	if s.Err != nil {
		s.State = store.Failed
	} else if why := e.room.refusal.Load(); why != nil && *why == store.ErrFull {
		s.State = store.Full
	}
	return s
}

// Absent implements store.Cluster.
func (e *Engine) Absent() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	return len(st.sessions) - len(st.byEpoch)
}

// Sessions implements store.Cluster.
func (e *Engine) Sessions(from uint64, limit int) (all []store.SessionInfo) {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	for i, _ := slices.BinarySearchFunc(st.byNumber, from, byNumber); i < len(st.byNumber) && len(all) < limit; i++ {
		if s := st.byNumber[i]; !s.ended {
			all = append(all, st.describe(s))
		}
	}
	return all
}

// Session implements store.Cluster.
func (e *Engine) Session(clientID string) (store.SessionInfo, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	if s := st.sessions[clientID]; s != nil {
		return st.describe(s), true
	}
	return store.SessionInfo{}, false
}

// Forwards implements store.Cluster.
func (e *Engine) Forwards() (ids []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for s := range e.state.Load().withDollar {
		if s.isForward() {
			ids = append(ids, s.clientID)
		}
	}
	return ids
}

func (st *state) describe(s *session) store.SessionInfo {
	i := store.SessionInfo{
		Number: s.number, ClientID: s.clientID, Since: (s.since - st.offset) * 1e6, Expiry: s.expiry,
		Subscriptions: s.subs.len(), Queued: s.queue.messages, Inflight: len(s.inflight), Bytes: int64(s.queue.bytes),
		Owner: s.user, OwnerID: s.connection.UserID, Forward: s.isForward(),
		LastConnection: s.connection, Claim: s.claimed, Will: s.will, Quota: s.ownQuota(),
	}
	if s.node != nil {
		i.Node = s.node.name
		i.Connection = s.connection
	}
	return i
}

// Oldest implements store.Peeker. The message may lack its payload.
func (e *Engine) Oldest(clientID string) *packet.Publish {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	s := st.sessions[clientID]
	if s == nil {
		return nil
	}
	for _, serial := range sortedKeys(s.inflight) {
		if m := s.inflight[serial].message; m != nil {
			return st.outline(m)
		}
	}
	if s.queue.messages == 0 {
		return nil
	}
	return st.outline(s.queue.entries[0].message)
}

// Subscriptions implements store.Cluster.
func (e *Engine) Subscriptions(clientID string) []store.Sub {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.state.Load().sessions[clientID]; s != nil {
		return s.subscriptions()
	}
	return nil
}

// SharedMembers implements store.Cluster.
func (e *Engine) SharedMembers(filter string) (clientIDs []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if g := e.state.Load().groups[filter]; g != nil {
		for _, s := range g.members {
			clientIDs = append(clientIDs, s.clientID)
		}
	}
	return clientIDs
}

// EndSession implements store.Cluster.
func (e *Engine) EndSession(clientID string) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	err := e.call(ctx, record{kind: kindEndSession, name: clientID})
	if err == nil {
		e.awaitWillOf(ctx, clientID)
	}
	return err
}

// Disconnect implements store.Cluster.
func (e *Engine) Disconnect(clientID string, code packet.Reason) bool {
	s, _ := e.Session(clientID)
	if s.Node == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(e.life, callTime)
	defer cancel()
	_, err := e.net.Request(ctx, s.Node, "disconnect", append([]byte{byte(code)}, clientID...))
	return err == nil
}

func (e *Engine) serveDisconnect(request []byte) ([]byte, error) {
	if len(request) == 0 || !e.o.Disconnect(string(request[1:]), packet.Reason(request[0])) {
		return nil, errors.New("the client is not connected")
	}
	return nil, nil
}
