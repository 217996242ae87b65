package api

import (
	"context"
	"net/http"
	"time"
)

// end logs out a session. An error means that the logout could not be stored.
func (l *logins) end(ctx context.Context, s session, id signature, now time.Time) error {
	l.mu.Lock()
	l.forgetExpired(now)
	l.ended[id] = s.Expires
	err := l.save()
	l.mu.Unlock()
	if l.catalog != nil {
		return l.share(ctx, nil)
	}
	return err
}

// endAll logs out all sessions by replacing the signing key. After an error, the sessions may still be valid on other
// nodes or after a restart.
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

// Logout is the answer to a logout.
type Logout struct {
	Name  string `json:"name" doc:"Who was logged in."`
	Ended bool   `json:"ended" doc:"False for an API token, which stays valid until it is removed."`
}

func logOut(ctx context.Context, s *Server, _ *None) (Logout, error) {
	c, hasToken := ctx.Value(credentialKey{}).(credential)
	if !hasToken {
		return Logout{}, BadRequest("the request has no login session", "send it as `Authorization: Bearer TOKEN`")
	}
	x, id, isSession := s.logins.verify(c.token)
	if !isSession {
		return Logout{Name: SenderOf(ctx).Name}, nil
	}
	if err := s.logins.end(ctx, x, id, time.Now()); err != nil {
		return Logout{}, Problem{
			Status: http.StatusInternalServerError,
			Detail: "the session has ended, but would still be valid on other nodes or after a restart: " + err.Error(),
			Hint:   "run `myelin ctl token end-logins` when the disk and the cluster work again",
		}
	}
	return Logout{x.Name, true}, nil
}

// EndedLogins confirms that all logins have ended.
type EndedLogins struct {
	Ended bool `json:"ended"`
}

func endLogins(ctx context.Context, s *Server, _ *None) (EndedLogins, error) {
	return EndedLogins{true}, s.logins.endAll(ctx)
}
