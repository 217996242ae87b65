package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

// Role is a set of permissions. Up to Admin, each role includes the ones before it.
type Role uint8

// Roles.
const (
	Open      Role = iota // anybody: no token is needed on loopback listeners and for Options.Public
	Read                  // read everything
	Operate               // change clients, sessions and messages
	Admin                 // change the broker
	Provision             // manage some of the stored users, and nothing else; Admin includes it
)

var roleNames = [...]string{"open", "read", "operate", "admin", "provision"}

// String returns the name in files and flags.
func (r Role) String() string { return roleNames[min(r, Provision)] }

// includes reports whether a role may do what another may.
func (r Role) includes(other Role) bool {
	return r == other || r == Admin || r != Provision && r > other
}

// ParseRole parses the role of a token that has no scope.
func ParseRole(s string) (Role, error) {
	if i := slices.Index(roleNames[1:Provision], s); i >= 0 {
		return Role(i + 1), nil
	}
	return 0, fmt.Errorf("%q is not a role: use read, operate or admin", s)
}

// arrival describes how a request arrived.
type arrival struct {
	loopback bool // through a loopback listener
	socket   bool // through the control socket; file permissions protect it, so the role is Admin
}

type arrivalKey struct{}

func arrivalOf(ln net.Listener) arrival {
	a, ok := ln.Addr().(*net.TCPAddr)
	return arrival{loopback: ok && a.IP.IsLoopback(), socket: ln.Addr().Network() == "unix"}
}

// caller is the sender of a request.
type caller struct {
	name    string
	role    Role
	address string          // empty at the control socket
	origin  string          // the scheme and host by which it reaches this server; empty at the control socket
	scope   *identity.Scope // with the role Provision
	// tokenHash identifies its API token, or the one that has created the link of its login. It may be empty.
	tokenHash string
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// serve handles each request. It refuses requests that a browser sends for a page of another site.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if next := s.successor.Load(); next != nil {
		next.serve(w, r)
		return
	}
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	d, _ := r.Context().Value(arrivalKey{}).(arrival)
	switch {
	case d.loopback && r.Host != "" && !isLoopback(r.Host): // a proxy's health check may name no host, but a browser does
		refuse(w, Problem{
			Status: http.StatusMisdirectedRequest, Detail: "the host " + r.Host + " is not a loopback address",
			Hint: "use localhost or 127.0.0.1; a proxy must set this host, too",
		})
	case fromOtherSite(r) && !s.isBadge(r):
		refuse(w, Problem{
			Status: http.StatusForbidden,
			Detail: "the request comes from a page of another site",
			Hint:   "open the address directly",
		})
	default:
		most := int64(bodyBytes)
		if r.URL.Path == Prefix+importPath { // it is read only from an administrator
			size, _ := accounts.ImportLimit()
			most = int64(size) * 3 / 2 // quotes are escaped
		}
		r.Body = http.MaxBytesReader(w, r.Body, most)
		if h, pattern := s.mux.Handler(r); pattern == "" {
			other := captured{header: w.Header()} // takes the status and the header Allow, without the plain text
			h.ServeHTTP(&other, r)
			refuse(w, Problem{
				Status: other.status,
				Detail: r.Method + " " + r.URL.Path + ": not found",
				Hint:   "see " + Prefix + "/openapi.json",
			})
			return
		}
		s.mux.ServeHTTP(w, r)
	}
}

// isLoopback reports whether a Host header names the loopback. The name of a site that resolves to a loopback address
// (DNS rebinding) does not.
func isLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	a, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && a.IsLoopback() || strings.EqualFold(host, "localhost")
}

// fromOtherSite reports whether a browser sends the request for a page of another site. Such a page may only link here.
func fromOtherSite(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "same-origin", "none":
	default:
		return r.Method != http.MethodGet || r.Header.Get("Sec-Fetch-Mode") != "navigate" || r.Header.Get("Sec-Fetch-Dest") != "document"
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return false
	}
	u, err := url.Parse(origin)
	return err != nil || !strings.EqualFold(u.Host, r.Host)
}

// requireRole restricts a handler to callers with the role.
func (s *Server) requireRole(need Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d, _ := r.Context().Value(arrivalKey{}).(arrival)
		who, wrong := caller{}, ""
		given, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		switch known, ok := s.callerWith(given); {
		case d.socket:
			who = caller{name: "control socket", role: Admin}
		case bearer && ok:
			who, who.address, who.origin = known, r.RemoteAddr, originOf(r)
		case bearer && s.o.Waiting != nil: // it may be in the store, which is not open yet
			if need > Open || !d.loopback && !s.public(r.URL.Path) {
				refuse(w, Problem{Status: http.StatusServiceUnavailable, Detail: "this node cannot check the token before it has joined"})
				return
			}
		case bearer:
			wrong = "unknown token"
			s.o.Logger.Warn("http request refused", "address", r.RemoteAddr, "err", wrong)
		case need > Open || !d.loopback && !s.public(r.URL.Path):
			wrong = "a token is required"
		}
		if wrong != "" {
			w.Header().Set("WWW-Authenticate", "Bearer")
			refuse(w, Problem{
				Status: http.StatusUnauthorized,
				Detail: wrong,
				Hint:   "create one with `myelin ctl token add`, and send it as `Authorization: Bearer TOKEN`",
			})
			return
		}
		ctx := context.WithValue(r.Context(), callerKey{}, who)
		if who.role != Open && !d.socket {
			var done func()
			ctx, done = s.withCredential(ctx, who, given)
			defer done()
		}
		if need == Open && (d.loopback || s.public(r.URL.Path)) { // a token never allows less than none
			h.ServeHTTP(w, r.WithContext(ctx))
			return
		}
		permit(need, h).ServeHTTP(w, r.WithContext(ctx))
	})
}

func originOf(r *http.Request) string {
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// public reports whether a path needs no token on any listener.
func (s *Server) public(path string) bool {
	return path == Prefix+"/session" || slices.Contains(s.o.Public, path)
}

// permit lets a caller through who has the role.
func permit(need Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if who := callerOf(r.Context()); !who.role.includes(need) {
			refuse(w, Problem{
				Status: http.StatusForbidden,
				Detail: fmt.Sprintf("the token %s has the role %s, but %s is required", who.name, who.role, max(need, Read)),
			})
			return
		}
		h.ServeHTTP(w, r)
	})
}
