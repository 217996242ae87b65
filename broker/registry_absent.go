package broker

import "context"

// Only the owner of a session may change the session. This file lets the broker itself own a session whose client is
// absent, for example to end the session or to add a subscription. A client that connects meanwhile waits.

// ifMissing says what to do if a client identifier has no session.
type ifMissing bool

const (
	failIfMissing   ifMissing = false // return ErrNoSession
	createIfMissing ifMissing = true  // add a session without a store
)

// withSession calls f as the owner of an absent client's session, and returns the result of f. It returns ErrConnected
// if the session already has an owner. A created session is removed again unless f gives it a store.
func (b *Broker) withSession(clientID string, missing ifMissing, f func(*session) error) error {
	s, err := b.registry.tryOwn(clientID, missing)
	if err != nil {
		return err
	}
	err = f(s)
	unused := missing == createIfMissing && s.store == nil
	gone := unused || s.ended()
	if !gone {
		b.schedule(s) // the expirer skips a session while it has an owner
	}
	b.registry.release(s, gone)
	return err
}

// tryOwn makes the broker the owner of a session until release is called. It returns ErrConnected if the session
// already has an owner.
func (r *registry) tryOwn(clientID string, missing ifMissing) (*session, error) {
	sh := r.shard(clientID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	s := sh.sessions.Get(clientID)
	switch {
	case s == nil && missing == failIfMissing:
		return nil, ErrNoSession
	case s == nil:
		s = newSession(clientID)
		sh.sessions.Put(s)
	case s.owner != nil:
		return nil, ErrConnected
	}
	s.owner = &r.broker
	return s, nil
}

// awaitAbsent waits until the session of a client identifier has no owner or does not exist. Unlike a CONNECT, it does
// not evict the owner.
func (r *registry) awaitAbsent(ctx context.Context, clientID string) error {
	for ctx.Err() == nil {
		released := r.nextRelease(clientID)
		if released == nil {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// nextRelease returns a channel that is closed when the owner releases the session, or nil if there is no owner.
func (r *registry) nextRelease(clientID string) <-chan struct{} {
	sh := r.shard(clientID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if s := sh.sessions.Get(clientID); s == nil || s.owner == nil {
		return nil
	}
	if sh.released[clientID] == nil {
		sh.released[clientID] = make(chan struct{})
	}
	return sh.released[clientID]
}

// expectedRelease returns the channel of an earlier call of nextRelease, or nil if no release is expected.
func (r *registry) expectedRelease(clientID string) <-chan struct{} {
	sh := r.shard(clientID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.released[clientID]
}
