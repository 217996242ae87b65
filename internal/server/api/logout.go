package api

import (
	"context"
	"maps"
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
func (l *logins) end(s session, id signature, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.ended, func(_ signature, expires time.Time) bool { return expires.Before(now) })
	l.ended[id] = s.Expires
	for cancel, of := range l.inUse {
		if of == id {
			(*cancel)()
		}
	}
	return l.save(l.key)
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
	if err := s.logins.end(x, id, time.Now()); err != nil {
		return Logout{}, Problem{
			Status: http.StatusInternalServerError,
			Detail: "the session has ended, but would be valid again after a restart: " + err.Error(),
			Hint:   "remove login.key from the data directory before the next start",
		}
	}
	return Logout{x.Name}, nil
}
