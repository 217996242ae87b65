package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// UserKeeper is an Authenticator whose users can be deleted. The broker ends the sessions of a deleted user without
// publishing their wills, so that a new user of that name inherits nothing. It asks about all sessions at its start and
// at RevalidateClients. Both methods must return immediately, and must not call the broker.
type UserKeeper interface {
	Authenticator
	// UserID returns a short text that tells the user of a client from earlier and later users of the same name, or ""
	// if the user cannot be deleted. It is stored with the session. For a session that was stored without one, c has no
	// Proof.
	UserID(c *Client) string
	// UserState says what has become of such a user.
	UserState(username, id string) UserState
}

// UserState is the answer of a UserKeeper.
type UserState uint8

const (
	// UserExists means that nothing changes.
	UserExists UserState = iota
	// UserMissing means that the user may come back. Its sessions stay, but wills that are due meanwhile are not
	// published. The broker asks again every few seconds.
	UserMissing
	// UserDeleted ends the user's sessions.
	UserDeleted
	// UserDisabled is UserMissing, except that the broker only asks again at RevalidateClients.
	UserDisabled
)

// user is the user of a session. It also serves as Client.Proof for a will that was loaded from the store.
type user struct{ name, id string }

// userOf returns the user of a client. Its id is empty if it cannot be deleted.
func (b *Broker) userOf(c *Client) user {
	if u, ok := c.Proof.(user); ok {
		return u
	}
	if k, ok := b.options().Authenticator.(UserKeeper); ok && c.Username != "" {
		return user{c.Username, k.UserID(c)}
	}
	return user{}
}

// storedUser returns the user of a stored session, from its owner and its Connection.UserID.
func (b *Broker) storedUser(clientID, owner, id string) user {
	if id != "" {
		return user{owner, id}
	}
	return b.userOf(&Client{ID: clientID, Username: owner})
}

func (b *Broker) stateOfUser(u user) UserState {
	if k, ok := b.options().Authenticator.(UserKeeper); ok && u.id != "" {
		return k.UserState(u.name, u.id)
	}
	return UserExists
}

// userIsGone reports whether the user of an ending connection no longer exists. In that case the caller releases the
// session, and then calls requestReview.
func (c *conn) userIsGone(w *worker) bool {
	s := c.s
	b := c.b
	if _, ok := w.opts.Authenticator.(UserKeeper); !ok || s.expiry.Load() == 0 {
		return false
	}
	return b.stateOfUser(b.userOf(c.sharedClient())) != UserExists
}

// denyForUser records why a will is denied, for the log.
func (w *worker) denyForUser() { w.access = AccessRequest{Rule: "its user no longer exists"} }

// requestReview makes runOrphans look at the sessions again.
func (b *Broker) requestReview() { wake(b.checkUsers) }

const (
	reviewPeriod  = 2 * time.Second // between two searches, while users are missing or something has failed
	orphanPause   = 20              // the pause after a search, as a multiple of its duration
	orphansAtOnce = 64              // sessions that end in parallel; in a cluster, each waits for the log
)

// runOrphans ends the sessions of deleted users, and lets the directory review the others.
func (b *Broker) runOrphans(ctx context.Context) {
	for {
		began := time.Now()
		orphans, missing := b.findOrphans()
		next := b.directory.review(ctx)
		pause := time.After(orphanPause * time.Since(began))
		var again, due <-chan time.Time
		if next > 0 {
			due = time.After(next)
		}
		if !b.disownAll(ctx, orphans) || missing {
			again = time.After(reviewPeriod)
		}
		select {
		case <-ctx.Done():
			return
		case <-b.checkUsers:
		case <-again:
		case <-due:
		}
		select {
		case <-ctx.Done():
			return
		case <-pause:
		}
	}
}

// orphan is a session whose user was deleted.
type orphan struct {
	clientID string
	user     user
	storedID string // in a cluster, the Connection.UserID of the session
}

// findOrphans returns the sessions that need directory.disown, and whether some have missing users.
func (b *Broker) findOrphans() (orphans []orphan, missing bool) {
	if _, ok := b.options().Authenticator.(UserKeeper); !ok {
		return nil, false
	}
	b.directory.eachUser(func(o orphan) {
		state := b.stateOfUser(o.user)
		missing = missing || state == UserMissing
		if state == UserDeleted {
			orphans = append(orphans, o)
		}
	})
	return orphans, missing
}

// disownAll returns false if some of the sessions stay, for example because their clients are still connected.
func (b *Broker) disownAll(ctx context.Context, orphans []orphan) bool {
	var failed atomic.Bool
	for some := range slices.Chunk(orphans, orphansAtOnce) {
		if ctx.Err() != nil {
			return false
		}
		var wg sync.WaitGroup
		for _, o := range some {
			wg.Go(func() {
				err := b.directory.disown(o)
				if err != nil {
					failed.Store(true)
				}
				b.logDisowned(o, err)
			})
		}
		wg.Wait()
	}
	return !failed.Load()
}

func (b *Broker) logDeleted(clientID string, u user) {
	b.log.Info("session ended, because its user was deleted", "client", clientID, "user", u.name)
}

// logDisowned logs the result of directory.disown. A client that is still connected is no fault: it is being
// disconnected.
func (b *Broker) logDisowned(o orphan, err error) {
	switch {
	case err == nil:
		b.logDeleted(o.clientID, o.user)
	case b.isClosed(), errors.Is(err, ErrConnected), errors.Is(err, ErrNoSession):
	default:
		b.log.Warn("cannot end the session of a user who is gone; trying again", "client", o.clientID, "user", o.user.name, "error", err)
	}
}
