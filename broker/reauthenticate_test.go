package broker

import (
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// granting is an Authenticator whose credentials expire. A re-authentication returns other ones.
type granting struct{ again time.Duration }

func (g granting) Auth(r *AuthRequest, done func(AuthAnswer)) {
	a := AuthAnswer{Grant: "first", Expires: time.Now().Add(50 * time.Millisecond)}
	switch {
	case r.Reauthenticate:
		a.Grant, a.Expires = "second", time.Now().Add(g.again)
	case r.Method != "":
		a.Expires = time.Now().Add(time.Hour)
	}
	done(a)
}

// TestCredentialsExpire checks that a client is disconnected when its credentials expire.
func TestCredentialsExpire(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		var mu sync.Mutex
		seen := map[string]any{}
		r := start(t, Options{IO: io, SysInterval: -1, Authenticator: granting{time.Millisecond},
			Authorizer: accessFunc(func(q *AccessRequest, _ func()) Decision {
				mu.Lock()
				defer mu.Unlock()
				seen[q.Topic] = q.Client.Grant
				return Allow
			})})
		p, _ := r.connect(packet.Connect{Version: packet.V5, ClientID: "new", CleanStart: true, RequestProblemInfo: true})
		if d := expect[*packet.Disconnect](p); d.Code != packet.MaximumConnectTime {
			t.Errorf("got %v, want MaximumConnectTime", d)
		}
		p.closed()
		p, _ = r.connect(packet.Connect{Version: packet.V311, ClientID: "old", CleanStart: true})
		p.closed()

		p, _ = r.connect(packet.Connect{Version: packet.V5, ClientID: "again", CleanStart: true, HasAuthMethod: true, AuthMethod: "X"})
		p.send(message("1", "", 0, 0))
		p.quiet()
		p.send(&packet.Auth{Code: packet.Reauthenticate, Method: "X"}, message("2", "", 0, 0))
		expect[*packet.Auth](p)
		if d := expect[*packet.Disconnect](p); d.Code != packet.MaximumConnectTime {
			t.Errorf("got %v, want MaximumConnectTime", d)
		}
		p.closed()
		mu.Lock()
		defer mu.Unlock()
		if seen["1"] != "first" || seen["2"] != "second" {
			t.Errorf("got %v, want first for topic 1 and second for topic 2", seen)
		}
	})
}

// byName is an Authenticator that uses the authentication data as the user name.
type byName struct{}

func (byName) Auth(r *AuthRequest, done func(AuthAnswer)) { done(AuthAnswer{Username: string(r.Data)}) }

// TestReauthenticationForgetsWhatWasAllowed checks that permissions of one user do not apply to the next one on the
// same connection.
func TestReauthenticationForgetsWhatWasAllowed(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		only := func(r *AccessRequest, _ func()) Decision {
			if r.Client.Username == "admin" {
				return Allow
			}
			return Deny
		}
		r := start(t, Options{IO: io, SysInterval: -1, Authenticator: byName{}, Authorizer: accessFunc(only)})
		p, _ := r.connect(packet.Connect{ClientID: "p", CleanStart: true, HasAuthMethod: true, AuthMethod: "m", AuthData: []byte("admin")})
		for range 3 { // its route is cached then
			if code := p.publish(packet.Message{Topic: "a"}); code.Failed() {
				t.Fatalf("got %v, want a success code", code)
			}
		}
		p.send(&packet.Auth{Code: packet.Reauthenticate, Method: "m", Data: []byte("guest")})
		expect[*packet.Auth](p)
		if code := p.publish(packet.Message{Topic: "a"}); code != packet.NotAuthorized {
			t.Errorf("got %v, want NotAuthorized", code)
		}
	})
}

// roleByData grants the role that a client sends as its authentication data.
type roleByData struct{}

type grantedRole string

func (r grantedRole) Roles() []string { return []string{string(r)} }

func (roleByData) Auth(r *AuthRequest, done func(AuthAnswer)) {
	done(AuthAnswer{Grant: grantedRole(r.Data)})
}

// A quota closes the window of a client that has received too much. New roles must not leave the window closed.
func TestNewRolesReopenTheWindow(t *testing.T) {
	t.Parallel()
	limited := Quota{Roles: []string{"limited"}, Client: Rates{MessagesOut: 1}}
	r := startStill(t, Options{Authenticator: roleByData{}, Quotas: []Quota{limited}})
	sub, _ := r.connect(packet.Connect{ClientID: "sub", HasAuthMethod: true, AuthMethod: "m", AuthData: []byte("limited")})
	sub.subscribe("a", 1)
	pub := r.client("pub")
	for range 3 {
		pub.publish(packet.Message{Topic: "a", QoS: 1})
	}
	expect[*packet.Publish](sub)
	expect[*packet.Publish](sub)
	sub.send(&packet.Auth{Code: packet.Reauthenticate, Method: "m", Data: []byte("free")})
	expect[*packet.Auth](sub)
	expect[*packet.Publish](sub)
}
