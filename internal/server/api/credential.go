package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// recheckPeriod is how often the server checks that the token or login of a running request is still valid. The server
// also checks before it runs an operation and before each write to a stream. The periodic check is needed in addition,
// to end a long request that has nothing to write.
const recheckPeriod = time.Second

var errCredentialEnded = errors.New("the token or login is no longer valid")

// credential is the token or the login of a running request.
type credential struct {
	token string
	// check cancels the request and returns errCredentialEnded if the token is no longer valid or its role has changed.
	check func() error
}

type credentialKey struct{}

// callerWith returns the sender that token identifies. token is an API token or a browser session.
func (s *Server) callerWith(token string) (Sender, bool) {
	if !strings.HasPrefix(token, sessionPrefix) {
		return s.callerWithHash(sha256.Sum256([]byte(token)))
	}
	who, ok := s.logins.open(token, time.Now())
	if !ok || who.tokenHash == "" {
		return who, ok
	}
	hash, err := hex.DecodeString(who.tokenHash)
	if err != nil || len(hash) != sha256.Size {
		return Sender{}, false
	}
	return s.callerWithHash([sha256.Size]byte(hash))
}

// callerWithHash returns the caller whose API token has this hash.
func (s *Server) callerWithHash(hash [sha256.Size]byte) (who Sender, ok bool) {
	if t, inFile := s.tokens.find(hash); inFile {
		who = Sender{Name: t.Name, Role: t.Role}
		ok = true
	} else if s.o.StoredToken != nil {
		who, ok = s.o.StoredToken(hash)
	}
	who.tokenHash = hex.EncodeToString(hash[:])
	return who, ok
}

// withCredential returns a context that is canceled when token stops being valid. Call done after the request.
func (s *Server) withCredential(ctx context.Context, who Sender, token string) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	check := func() error {
		if now, ok := s.callerWith(token); ok && now.Role == who.Role {
			return nil
		}
		cancel()
		return errCredentialEnded
	}
	stop := background.Start(ctx, func(ctx context.Context) {
		for range clock.Ticks(ctx.Done(), recheckPeriod) {
			if err := check(); err != nil {
				s.o.Logger.Info("http request ended", "who", who.Name, "address", who.Address, "err", err)
				return
			}
		}
	})
	done = func() {
		cancel()
		stop()
	}
	return context.WithValue(ctx, credentialKey{}, credential{token, check}), done
}

// checkCredential returns a Problem if the token or login of a request has ended since the request began.
func checkCredential(ctx context.Context) error {
	c, ok := ctx.Value(credentialKey{}).(credential)
	if !ok {
		return nil
	}
	if err := c.check(); err != nil {
		return Problem{Status: http.StatusUnauthorized, Detail: err.Error()}
	}
	return nil
}
