package api

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A login gives a browser access without an API token. `myelin ctl open` creates a code and prints a link that contains
// it. The web page exchanges the code for a signed session. Both sessions and logouts survive a restart; see
// loginkey.go and logout.go. A login never outlasts the token or login that created its link.
const (
	codeTime    = 10 * time.Minute
	sessionTime = 30 * 24 * time.Hour
	maxCodes    = 100 // unused codes; further ones replace the oldest
)

// session describes a browser's login. The browser's token consists of the session as JSON and its signature.
type session struct {
	ID      string    `json:"id,omitempty"` // tells apart the logins of one second
	Name    string    `json:"name"`
	Role    string    `json:"role"`
	Expires time.Time `json:"expires"`
	Token   string    `json:"token,omitempty"` // see Sender.tokenHash
}

const (
	sessionPrefix = "session_"
	codePath      = "/#code="
)

// logins creates codes and sessions.
type logins struct {
	file    string        // with the key; "": only in memory
	catalog store.Catalog // has the key for all nodes; nil: there is only the file

	mu    sync.Mutex
	key   []byte // nil: not read yet
	codes []loginCode
	ended map[signature]time.Time // sessions that were logged out, with their expiry; read with the key
}

// signature identifies a session.
type signature = [sha256.Size]byte

type loginCode struct {
	hash    [sha256.Size]byte
	session session
	expires time.Time
}

// newCode returns a single-use code that logs a browser in as the given sender.
func (l *logins) newCode(who Sender, now time.Time) string {
	return l.codeFor(session{Name: who.Name, Role: who.Role.String(), Token: who.tokenHash}, now)
}

// codeFor returns a one-time code for the session s. If s has no expiry yet, using the code starts a new session.
func (l *logins) codeFor(s session, now time.Time) string {
	text := rand.Text()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.codes) >= maxCodes {
		l.codes = l.codes[1:]
	}
	l.codes = append(l.codes, loginCode{sha256.Sum256([]byte(text)), s, now.Add(codeTime)})
	return text
}

// use exchanges a code for a session. The code does not work again.
func (l *logins) use(code string, now time.Time) (session, bool) {
	hash := sha256.Sum256([]byte(strings.TrimSpace(code)))
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, c := range l.codes {
		if c.hash == hash {
			l.codes = slices.Delete(l.codes, i, i+1)
			if c.session.Expires.IsZero() {
				c.session.ID = rand.Text()
				c.session.Expires = now.Add(sessionTime).Truncate(time.Second)
			}
			return c.session, now.Before(c.expires)
		}
	}
	return session{}, false
}

// sign returns the text that a browser sends as its token.
func (l *logins) sign(s session) (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", err
	}
	sum, err := l.sum(text)
	if err != nil {
		return "", err
	}
	return sessionPrefix + encode(text) + "." + encode(sum), nil
}

// open returns the caller of a session. It returns false if the session has expired, was logged out, or was not signed
// here.
func (l *logins) open(token string, now time.Time) (Sender, bool) {
	s, id, ok := l.verify(token)
	l.mu.Lock()
	_, ended := l.ended[id]
	l.mu.Unlock()
	if !ok || ended || !now.Before(s.Expires) {
		return Sender{}, false
	}
	role, err := ParseRole(s.Role)
	return Sender{Name: s.Name, Role: role, tokenHash: s.Token}, err == nil
}

// verify returns the session in a token, if it was signed here.
func (l *logins) verify(token string) (s session, id signature, ok bool) {
	body, signed, _ := strings.Cut(strings.TrimPrefix(token, sessionPrefix), ".")
	text, wrong := base64.RawURLEncoding.DecodeString(body)
	sum, err := base64.RawURLEncoding.DecodeString(signed)
	if wrong != nil || err != nil || !strings.HasPrefix(token, sessionPrefix) {
		return s, id, false
	}
	if want, err := l.sum(text); err != nil || !hmac.Equal(sum, want) || json.Unmarshal(text, &s) != nil {
		return s, id, false
	}
	return s, signature(sum), true
}

func encode(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// sum signs a text. The first call reads the key, or creates it.
func (l *logins) sum(text []byte) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.load(); err != nil {
		return nil, err
	}
	h := hmac.New(sha256.New, l.key)
	h.Write(text)
	return h.Sum(nil), nil
}

type logInIn struct {
	Code SecretParam `json:"code" use:"req" doc:"Single-use code from a login link (see open). Expires after 10 minutes."`
}

// Login is a new session of a browser.
type Login struct {
	Token   string    `json:"token" doc:"Send this as the bearer token with each request."`
	Expires time.Time `json:"expires"`
}

func logIn(ctx context.Context, s *Server, in *logInIn) (Login, error) {
	x, ok := s.logins.use(string(in.Code), time.Now())
	if !ok {
		return Login{}, Problem{
			Status: http.StatusUnauthorized,
			Detail: "this link was already used or is more than 10 minutes old",
			Hint:   "get a new one with `myelin ctl open`, or from the settings in a logged-in browser",
		}
	}
	if err := s.logins.share(ctx, nil); err != nil { // the page is needed most when the store is in trouble
		s.o.Logger.Warn("a login to the page may work on this node only", "err", err)
	}
	text, err := s.logins.sign(x)
	return Login{text, x.Expires}, err
}

// Visitor says who is asking, and what this program is.
type Visitor struct {
	Name    string `json:"name,omitempty" doc:"Token name. Omitted if not logged in."`
	Role    string `json:"role" doc:"open (not logged in), read, operate, admin or provision."`
	Cluster bool   `json:"cluster,omitempty" doc:"The broker is a cluster node."`
	Healthy bool   `json:"healthy" doc:"The broker accepts clients, or the monitor runs its probes."`
	Broker  bool   `json:"broker" doc:"This process runs a broker."`
	Monitor bool   `json:"monitor" doc:"This process or its cluster runs a monitor."`
	Version string `json:"version,omitempty" doc:"Only when logged in."`

	StoredUsers bool `json:"stored_users,omitempty" doc:"The broker stores users. Only when logged in."`
	StatusPage  bool `json:"status_page,omitempty" doc:"The caller can open /status without a token."`
}

func whoami(ctx context.Context, s *Server, _ *None) (Visitor, error) {
	who := SenderOf(ctx)
	v := Visitor{
		Name:    who.Name,
		Role:    who.Role.String(),
		Broker:  s.o.Broker != nil,
		Healthy: s.healthy() == nil && s.ready() == nil,
	}
	for _, introduce := range s.o.Introduce {
		introduce(ctx, &v)
	}
	if who.Role > Open {
		v.Version = s.o.Version
	}
	return v, nil
}
