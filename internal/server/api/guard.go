package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// Role is a set of permissions. Up to Admin, each role includes the ones before it.
type Role uint8

// Roles.
const (
	Open      Role = iota // anybody: see Server.isOpen for when it needs no token
	Read                  // read everything
	Operate               // change clients, sessions and messages
	Admin                 // change the broker
	Provision             // manage some of the stored users, and nothing else; Admin includes it
	User                  // send commands with the topic rights of a stored user, and nothing else

	// orUser is added to the role that a handler needs, if the role User suffices too.
	orUser Role = 1 << 7
)

var roleNames = [...]string{"open", "read", "operate", "admin", "provision", "user"}

// String returns the name in files and flags.
func (r Role) String() string { return roleNames[min(r&^orUser, User)] }

// includes reports whether r has all the permissions of other.
func (r Role) includes(other Role) bool {
	if r == User {
		return other&orUser != 0
	}
	other &^= orUser
	return r == other || r == Admin || (r < Admin && r > other)
}

// ParseRole parses "read", "operate" or "admin". It does not accept the roles Provision and User, which only stored
// tokens can have.
func ParseRole(s string) (Role, error) {
	if i := slices.Index(roleNames[1:Provision], s); i >= 0 {
		return Role(i + 1), nil
	}
	return 0, fmt.Errorf("%q is not a role: use read, operate or admin", s)
}

// Sender is the sender of a request.
type Sender struct {
	Name    string
	Role    Role
	Address string          // empty at the control socket
	origin  string          // the URL under which it reaches the page; empty at the control socket
	Scope   *identity.Scope // with the role Provision
	User    string          // with the role User
	// tokenHash identifies the sender's API token or, for a login, the token that created the login link. It may be
	// empty.
	tokenHash string
}

type callerKey struct{}

// SenderOf returns the sender of the request that has this context.
func SenderOf(ctx context.Context) Sender {
	c, _ := ctx.Value(callerKey{}).(Sender)
	return c
}

// serve handles each request. It refuses requests that a browser sends for a page of another site.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if next := s.successor.Load(); next != nil {
		next.serve(w, r)
		return
	}
	if _, _, basic := r.BasicAuth(); basic {
		w = behindPassword{w}
	}
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Accel-Buffering", "no") // or nginx holds streams back
	// A proxy's health check may name no host, but a browser does.
	knownHost := r.Host == "" || isLoopback(r.Host) || s.proxy.hasHost(r.Host)
	from := arrivalOf(r.Context())
	switch {
	case s.lacksTLS(r):
		redirectToTLS(w, r)
	case (from.loopback || from.skipsTLS()) && !knownHost: // no certificate stops DNS rebinding there
		Refuse(w, Problem{
			Status: http.StatusMisdirectedRequest, Detail: "the host " + r.Host + " is not a loopback address",
			Hint: "use localhost or 127.0.0.1; behind a proxy, set `public_url` in the http section",
		})
	case s.fromOtherSite(r) && (s.o.Embeddable == nil || !s.o.Embeddable(r)):
		Refuse(w, Problem{
			Status: http.StatusForbidden,
			Detail: "the request comes from another site",
			Hint:   "open the address directly; behind a proxy, set `public_url` in the http section",
		})
	default:
		most := int64(bodyBytes)
		if maxBody := s.maxBodies[r.URL.Path]; maxBody != nil {
			most = maxBody()
		}
		r.Body = http.MaxBytesReader(w, r.Body, most)
		if h, pattern := s.mux.Handler(r); pattern == "" {
			other := captured{header: w.Header()} // takes the status and the header Allow, without the plain text
			h.ServeHTTP(&other, r)
			Refuse(w, Problem{
				Status: other.status,
				Detail: r.Method + " " + r.URL.Path + ": not found",
				Hint:   "see " + Prefix + "/openapi.json",
			})
			return
		}
		s.mux.ServeHTTP(w, r)
	}
}

// behindPassword is a ResponseWriter that sends 403 instead of 401. It is used behind a proxy with basic
// authentication, because a 401 would make the browser forget the proxy's password. The web page reads the real status
// from the Problem in the body.
type behindPassword struct{ http.ResponseWriter }

func (w behindPassword) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w behindPassword) WriteHeader(status int) {
	if status == http.StatusUnauthorized {
		status = http.StatusForbidden
	}
	w.ResponseWriter.WriteHeader(status)
}

// fromOtherSite reports whether r is a cross-site request from a browser. Following a link from another site does not
// count.
func (s *Server) fromOtherSite(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "same-origin", "none":
	default:
		return r.Method != http.MethodGet || r.Header.Get("Sec-Fetch-Mode") != "navigate" || r.Header.Get("Sec-Fetch-Dest") != "document"
	}
	origin := r.Header.Get("Origin")
	if origin == "" || s.proxy.hasOrigin(origin) {
		return false
	}
	u, err := url.Parse(origin)
	return err != nil || !strings.EqualFold(u.Host, r.Host)
}

// pageLogin is the header in which the web page sends its token. This keeps the Authorization header free for a proxy's
// basic authentication.
const pageLogin = "Myelin-Authorization"

// requireRole restricts a handler to callers with the role.
func (s *Server) requireRole(need Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d := arrivalOf(r.Context())
		open := need == Open && s.isOpen(r)
		who := Sender{}
		wrong := ""
		given, bearer := strings.CutPrefix(cmp.Or(r.Header.Get(pageLogin), r.Header.Get("Authorization")), "Bearer ")
		switch known, ok := s.callerWith(given); {
		case d.socket:
			who = Sender{Name: "control socket", Role: Admin}
		case bearer && ok:
			who = known
			who.Address = r.RemoteAddr
			who.origin = s.pageFor(r)
		case bearer && s.o.Waiting != nil: // it may be in the store, which is not open yet
			if !open {
				Refuse(w, Problem{Status: http.StatusServiceUnavailable, Detail: "this node cannot check the token until it has joined"})
				return
			}
		case bearer:
			wrong = "unknown token"
			s.o.Logger.Warn("http request refused", "address", r.RemoteAddr, "err", wrong)
		case !open:
			wrong = "a token is required"
		}
		if wrong != "" {
			w.Header().Set("WWW-Authenticate", "Bearer")
			hint := "create one with `myelin ctl token add`, and send it as `Authorization: Bearer TOKEN`"
			if isHealth(r.URL.Path) {
				hint += "; for a load balancer, add `health` to http.open"
			}
			Refuse(w, Problem{Status: http.StatusUnauthorized, Detail: wrong, Hint: hint})
			return
		}
		ctx := context.WithValue(r.Context(), callerKey{}, who)
		if who.Role != Open && !d.socket {
			var done func()
			ctx, done = s.withCredential(ctx, who, given)
			defer done()
		}
		if open { // sending a token never reduces access
			h.ServeHTTP(w, r.WithContext(ctx))
			return
		}
		permit(need, h).ServeHTTP(w, r.WithContext(ctx))
	})
}

// isOpen reports whether the request r gets the role Open without presenting a token.
//
// Requests from this machine may use the health checks on every listener. That exception does not cover other paths,
// because the request may come through a local proxy that relies on the server to protect them.
func (s *Server) isOpen(r *http.Request) bool {
	from := arrivalOf(r.Context())
	path := r.URL.Path
	// A proxy may pass on the health and the status page. Everything else that is local would tell strangers too much.
	local := from.local && (!isForwarded(r) || isHealth(path) || strings.HasPrefix(path, "/status"))
	if local || path == Prefix+"/session" || slices.Contains(s.o.Public, path) {
		return true
	}
	direct := from.sameMachine && s.proxy == nil
	return isHealth(path) && direct && (r.Host == "" || isLoopback(r.Host))
}

func isHealth(path string) bool { return path == "/healthz" || path == "/readyz" }

// permit returns a handler that calls h if the sender has the required role, and otherwise responds with 403.
func permit(need Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if who := SenderOf(r.Context()); !who.Role.includes(need) {
			Refuse(w, Problem{
				Status: http.StatusForbidden,
				Detail: fmt.Sprintf("the token %s has the role %s, but %s is required", who.Name, who.Role, max(need&^orUser, Read)),
			})
			return
		}
		h.ServeHTTP(w, r)
	})
}
