package disk

import "github.com/myelin-mqtt/myelin/internal/core/store"

// keptWill is the will message of a session that ends with its connection. It is stored as a session with an expiry of
// 0. When the broker restarts after a crash, that session expires at once, which publishes the will.
type keptWill struct {
	e   *Engine
	sid uint64
}

// KeepWill implements store.Keeper.
func (e *Engine) KeepWill(clientID, user string, w *store.Will, c store.Completer) store.KeptWill {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.writeError() != nil {
		return nil
	}
	q := e.newQueue(clientID)
	q.setWill(w)
	q.save()
	q.saveClient(user, new(store.Connection))
	e.requestCommit(c, 0)
	return keptWill{e, q.sid}
}

// KeepQueue implements store.Keeper.
func (e *Engine) KeepQueue(r store.ClaimRequest, kept store.KeptWill, s store.Sink) store.Session {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.writeError() != nil {
		return nil
	}
	if k, ok := kept.(keptWill); ok {
		k.remove()
	}
	q := e.newQueue(r.ClientID)
	e.sessions.Put(q)
	q.w = &window{sink: s, will: r.Will}
	q.save()
	q.saveClient(r.User, &r.Connection)
	e.requestCommit(nil, 0)
	return q
}

// Drop implements store.KeptWill.
func (k keptWill) Drop() {
	e := k.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.requestCommit(nil, 0) {
		k.remove()
	}
}

// Discard implements store.KeptWill.
func (k keptWill) Discard(c store.Completer) {
	k.e.mu.Lock()
	defer k.e.mu.Unlock()
	if k.e.requestCommit(c, 0) {
		k.remove()
	}
}

func (k keptWill) remove() {
	k.e.open.batch.Delete(sidKey('s', k.sid), nil)
	k.e.open.batch.Delete(userKey(k.sid), nil)
}
