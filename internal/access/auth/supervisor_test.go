package auth

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// fixedAnswer is a Supervisor without a network.
type fixedAnswer struct {
	status int
	text   string
}

func (a *fixedAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: a.status, Body: io.NopCloser(strings.NewReader(a.text))}, nil
}

func TestSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := open(t, Options{Methods: []string{Service}, Service: ServiceOptions{
			URL: supervisorURL, Protocol: supervisorProtocol, Timeout: time.Second, Requests: 2, Cache: time.Minute,
		}})
		check := func(status int, text, client string, want packet.Reason) {
			t.Helper()
			g.web.client.Transport = &fixedAnswer{status, text}
			a := ask(g, &broker.AuthRequest{Client: &broker.Client{ID: client, Username: "ada", Version: packet.V5}, Password: []byte("p")})
			if a.Code != want || (a.Grant != nil) != (want == packet.Success) {
				t.Errorf("%d %s: got %v with the rules %v, want %v\n%s", status, text, a.Code, a.Grant, want, log)
			}
		}
		check(http.StatusOK, `<html>`, "a", packet.ServerUnavailable)
		check(http.StatusOK, `{"result": "error"}`, "a", packet.ServerUnavailable)
		check(http.StatusInternalServerError, `{"result": "ok"}`, "a", packet.ServerUnavailable)
		check(http.StatusBadRequest, `{"message": "System is not ready with state: setup"}`, "a", packet.ServerUnavailable)
		for range breakerFailures { // wrong passwords must not pause the requests for others
			check(http.StatusUnauthorized, ``, "a", packet.BadUserNameOrPassword)
			check(http.StatusBadRequest, `{"result": "error"}`, "a", packet.BadUserNameOrPassword)
		}
		check(http.StatusOK, `{"result": "ok", "data": {}}`, "a", packet.Success)
		check(http.StatusBadGateway, ``, "b", packet.Success) // from the cache
		time.Sleep(time.Minute)
		check(http.StatusUnauthorized, ``, "b", packet.BadUserNameOrPassword) // the user was removed
		if strings.Contains(log.String(), "without encryption") {
			t.Errorf("the log warns of a request within the machine:\n%s", log)
		}
	})
}

// Home Assistant trims names and folds their case, so it accepts each of these spellings.
func TestNoSpellingBypassesAStoredUser(t *testing.T) {
	table := identity.NewTable()
	put := func(key string, value []byte) {
		t.Helper()
		if _, err := table.Apply([]store.Record{{Key: key, Value: value, Version: table.Version() + 1}}); err != nil {
			t.Fatal(err)
		}
	}
	add := func(name string, methods ...string) {
		put(identity.UserKey(name), (&identity.User{Name: name, Profile: &identity.Profile{Methods: methods}}).Value())
	}
	add("ada")
	add("Strauss")
	add("lamp", Service)
	put(identity.RemovalKey("gone"), (&identity.Removal{Barred: []string{Service}}).Value())
	g, _ := open(t, Options{Methods: []string{Service}, Stored: Stored{Table: table}, Service: ServiceOptions{
		URL: supervisorURL, Protocol: supervisorProtocol, Timeout: time.Minute, Requests: 2,
	}})
	g.web.client.Transport = &fixedAnswer{http.StatusOK, `{"result": "ok"}`}
	for i, x := range []struct {
		name string
		want bool
	}{
		{"ada", false}, {"Ada", false}, {" ada\u00a0", false}, {"ada\x1f", false}, {"strauss", false}, {"ﬆrauß", false},
		{"GONE", false}, {"Lamp", false}, {"lamp", true}, {"Bob", true},
	} {
		c := &broker.Client{ID: "c", Username: x.name, Address: fmt.Sprintf("192.0.2.%d:1", i)} // repeated refusals are delayed
		if a := ask(g, &broker.AuthRequest{Client: c, Password: []byte("p")}); (a.Code == packet.Success) != x.want {
			t.Errorf("%q: got %v, want success to be %v", x.name, a.Code, x.want)
		}
	}
	connected := &broker.Client{ID: "c", Username: "Bob", Proof: new(supervisorLogin)}
	before := g.StillValid(connected)
	add("bob")
	if after := g.StillValid(connected); !before || after {
		t.Errorf("Bob is valid: got %v before bob was added and %v after, want true and false", before, after)
	}
}

func TestAUserDeletedInHomeAssistantIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := open(t, Options{Methods: []string{Service}, Service: ServiceOptions{
			URL: supervisorURL, Protocol: supervisorProtocol, Timeout: time.Second, Requests: 2, Cache: 5 * time.Minute,
		}})
		var answer switchedAnswer
		answer.Store(&fixedAnswer{http.StatusOK, `{"result": "ok"}`})
		g.web.client.Transport = &answer
		phone := &broker.Client{ID: "phone", Username: "ada"}
		phone.Proof = ask(g, &broker.AuthRequest{Client: phone, Password: []byte("p")}).Proof
		var disconnected atomic.Bool
		go g.Watch(t.Context(), func() { disconnected.Store(!g.StillValid(phone)) })
		for _, x := range []struct {
			fixedAnswer
			want bool
		}{
			{fixedAnswer{http.StatusOK, `{"result": "ok"}`}, false},
			{fixedAnswer{http.StatusBadGateway, ``}, false},
			{fixedAnswer{http.StatusBadRequest, `{"message": "System is not ready with state: setup"}`}, false},
			{fixedAnswer{http.StatusUnauthorized, ``}, true},
		} {
			answer.Store(&x.fixedAnswer)
			time.Sleep(5*time.Minute + 3*checkInterval)
			if got := disconnected.Load(); got != x.want || g.StillValid(phone) == x.want {
				t.Errorf("status %d: got disconnected %t, want %t\n%s", x.status, got, x.want, log)
			}
		}
	})
}

// switchedAnswer is a Supervisor whose answer a test can change at any time.
type switchedAnswer struct{ atomic.Pointer[fixedAnswer] }

func (a *switchedAnswer) RoundTrip(r *http.Request) (*http.Response, error) {
	return a.Load().RoundTrip(r)
}
