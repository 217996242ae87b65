package replicated

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The state knows neither the access rules nor a node's limit of the session expiry. The records of this file tell it
// what a node has decided. Each names the session's latest claim, so it has no effect after the client has returned.
//
// The rules may have changed while all nodes were down. So the blocks of a node that starts are early: they publish no
// will and end no session. The blocks of other nodes do that, or its own after its first review.

var errOldFormat = errors.New("some node of the cluster has an older version")

// WithholdWill implements store.Cluster. An older format can only remove the will.
func (e *Engine) WithholdWill(clientID string, claim uint64, withheld bool) error {
	if e.writes(reviewFormat) {
		return e.writer.add(record{kind: kindWithholdWill, name: clientID, serial: claim, armed: !withheld}, nil, 0)
	}
	s, _ := e.Session(clientID)
	switch {
	case !withheld || s.Claim != claim:
		return nil
	case s.Node == "":
		return e.Disown(clientID, s.OwnerID, false)
	case s.Node == e.net.Name():
		return e.writer.add(record{kind: kindDropWill, epoch: claim}, nil, 0)
	}
	return nil // its own node decides
}

// WithholdWill implements store.ClusterSession.
func (h *handle) WithholdWill() {
	if !h.e.writes(reviewFormat) {
		h.DropWill()
		return
	}
	h.e.propose(record{kind: kindWithholdWill, name: h.session.clientID, serial: h.epoch}, nil, 0)
}

// ExpireSession implements store.Cluster.
func (e *Engine) ExpireSession(clientID string, claim uint64) error {
	if !e.writes(reviewFormat) {
		return errOldFormat
	}
	if err := e.Available(); err != nil {
		return err
	}
	return e.writer.add(record{kind: kindExpireSession, name: clientID, serial: claim}, nil, 0)
}

// endEarlyBlocks adds a block behind the records of the first review, which does what is due.
func (w *writer) endEarlyBlocks() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.early {
		return
	}
	for _, b := range w.blocks[w.inFlight:] {
		b.early = true
	}
	w.early, w.blocks = false, append(w.blocks, &block{urgent: true})
	signal(w.wake)
}

// applyReview applies one of these records.
func (st *state) applyReview(r *record) error {
	s := st.sessions[r.name]
	switch {
	case st.format < reviewFormat:
		return store.ErrDamaged
	case s == nil || s.claimed != r.serial:
	case r.kind == kindWithholdWill:
		s.willWithheld = !r.armed
		st.unsaved.session(s)
	case s.node == nil:
		st.expireSession(s)
	}
	return nil
}
