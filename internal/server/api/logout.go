package api

import (
	"context"
	"net/http"
	"time"
)

// sessionKey is the key of the session's token in the context of a request.
type sessionKey struct{}

// during returns the context for a request. If the token is a session, a logout cancels the context, so that streams
// and taps end, too. Call done after the request.
func (l *logins) during(ctx context.Context, token string) (_ context.Context, done func()) {
	_, id, ok := l.verify(token)
	if !ok {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, sessionKey{}, token))
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ended := l.ended[id]; ended { // since the token was checked
		cancel()
	}
	if l.inUse == nil {
		l.inUse = map[*context.CancelFunc]signature{}
	}
	l.inUse[&cancel] = id
	return ctx, func() {
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.inUse, &cancel)
	}
}

// end ends a session and its requests. An error means that the end is not stored.
func (l *logins) end(ctx context.Context, s session, id signature, now time.Time) error {
	l.mu.Lock()
	l.forgetExpired(now)
	l.ended[id] = s.Expires
	l.adopt(l.key)
	err := l.save()
	if l.mu.Unlock(); l.catalog != nil {
		return l.share(ctx, nil)
	}
	return err
}

// endAll ends all sessions by a new key. An error means that they may be valid elsewhere, or after a restart.
func (l *logins) endAll(ctx context.Context) error {
	key := newLoginKey()
	err := l.share(ctx, key)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.codes = nil
	if err == nil {
		l.adopt(key)
		if saved := l.save(); l.catalog == nil {
			return saved
		}
	}
	return err
}

// Logout is a session that has ended.
type Logout struct {
	Name string `json:"name" doc:"Who was logged in."`
}

func logOut(ctx context.Context, s *Server, _ *none) (Logout, error) {
	token, _ := ctx.Value(sessionKey{}).(string)
	x, id, ok := s.logins.verify(token)
	if !ok {
		return Logout{}, badRequest("the request has no session from log-in", "an API token ends with `myelin ctl token remove`")
	}
	if err := s.logins.end(ctx, x, id, time.Now()); err != nil {
		return Logout{}, Problem{
			Status: http.StatusInternalServerError,
			Detail: "the session has ended, but would be valid on other nodes or after a restart: " + err.Error(),
			Hint:   "run `myelin ctl end-logins` when the disk and the cluster work again",
		}
	}
	return Logout{x.Name}, nil
}

// EndedLogins confirms that all logins have ended.
type EndedLogins struct {
	Ended bool `json:"ended"`
}

func endLogins(ctx context.Context, s *Server, _ *none) (EndedLogins, error) {
	return EndedLogins{true}, s.logins.endAll(ctx)
}
