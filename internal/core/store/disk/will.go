package disk

import "github.com/myelin-mqtt/myelin/internal/core/store"

// keptWill is the will of a session that ends with its connection. It is stored as a session with an expiry of 0, which
// ends right after a crash, so that its will is published.
type keptWill struct {
	e   *Engine
	sid uint64
}

// KeepWill implements store.WillKeeper.
func (e *Engine) KeepWill(clientID, user string, w *store.Will) store.KeptWill {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.writeError() != nil {
		return nil
	}
	q := e.newQueue(clientID)
	q.setWill(w)
	q.save()
	if user != "" {
		e.open.batch.Set(userKey(q.sid), []byte(user), nil)
	}
	e.commitSoon()
	return keptWill{e, q.sid}
}

// Drop implements store.KeptWill.
func (k keptWill) Drop() {
	e := k.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil {
		k.remove()
		e.commitSoon()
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

// commitSoon requests a commit that no caller waits for. The caller holds mu.
func (e *Engine) commitSoon() {
	e.open.due = true
	e.commitDue.Signal()
}
