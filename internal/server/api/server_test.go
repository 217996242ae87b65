package api_test

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve runs a server for a broker that is not served, on the address.
func serve(t *testing.T, address string) (*api.Server, string) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	b, err := broker.New(broker.Options{NoListeners: true, SysInterval: -1, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	s := api.New(api.Options{Broker: b, Logger: log})
	s.Handle("GET /secret", api.Read, api.Health(func() error { return nil }))
	t.Cleanup(s.Close)
	return s, apitest.Listen(t, s, address)
}

func TestAHealthCheckNeedsNoHost(t *testing.T) {
	_, at := serve(t, "127.0.0.1:0")
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "GET /healthz HTTP/1.0\r\n\r\n") // as HAProxy sends it
	if answer, err := io.ReadAll(c); !strings.HasPrefix(string(answer), "HTTP/1.0 200") {
		t.Errorf("got %q, %v", answer, err)
	}
}

// TestForeign: what a page of another site can have a browser send is refused.
func TestForeign(t *testing.T) {
	_, at := serve(t, "127.0.0.1:0")
	for _, x := range []struct {
		method string
		want   int
		heads  []string
	}{
		{"GET", 200, nil},
		{"GET", 200, []string{"Host: localhost:1"}},
		{"GET", 200, []string{"Host: [::1]"}},
		{"GET", 421, []string{"Host: evil.example"}}, // DNS rebinding
		{"GET", 421, []string{"Host: localhost.evil.example:8090"}},
		{"GET", 421, []string{"Host: 192.0.2.1"}},
		{"GET", 403, []string{"Origin: https://evil.example"}},
		{"GET", 403, []string{"Origin: null"}},
		{"GET", 200, []string{"Origin: http://" + at}},
		{"GET", 403, []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: image"}},
		{"GET", 403, []string{"Sec-Fetch-Site: same-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: iframe"}},
		{"GET", 200, []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}}, // a link
		{"POST", 403, []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}},
		{"OPTIONS", 403, []string{"Origin: https://evil.example", "Access-Control-Request-Method: POST"}},
		{"GET", 200, []string{"Sec-Fetch-Site: none"}},
		{"POST", 405, nil},
	} {
		a, body := apitest.Ask(t, x.method, "http://"+at+"/healthz", x.heads...)
		if a.StatusCode != x.want {
			t.Errorf("%s %v: %s %s, want %d", x.method, x.heads, a.Status, body, x.want)
		}
		for name := range a.Header {
			if strings.HasPrefix(name, "Access-Control") || name == "Set-Cookie" {
				t.Errorf("%s %v: there is a header %s", x.method, x.heads, name)
			}
		}
		for name, want := range map[string]string{
			"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff", "Cross-Origin-Resource-Policy": "same-origin",
			"X-Frame-Options": "DENY", "Referrer-Policy": "no-referrer",
			"Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
		} {
			if got := a.Header.Get(name); got != want {
				t.Errorf("%s %v: %s is %q, want %q", x.method, x.heads, name, got, want)
			}
		}
	}
}

// TestState: what is alive need not be ready.
func TestState(t *testing.T) {
	s, at := serve(t, "127.0.0.1:0")
	if a, body := apitest.Ask(t, "GET", "http://"+at+"/healthz"); a.StatusCode != 200 || body != "ok\n" {
		t.Errorf("/healthz: got %s %q, want 200 ok", a.Status, body)
	}
	if a, body := apitest.Ask(t, "GET", "http://"+at+"/readyz"); a.StatusCode != 503 || !strings.Contains(body, "not open yet") {
		t.Errorf("readyz before Serve: %s %s", a.Status, body)
	}
	s.Broker().Close()
	if a, body := apitest.Ask(t, "GET", "http://"+at+"/readyz"); a.StatusCode != 503 || !strings.Contains(body, "shutting down") {
		t.Errorf("readyz after Close: %s %s", a.Status, body)
	}
}

// TestPublic: elsewhere than on loopback only what is public goes without a token, and what is not open never does.
func TestPublic(t *testing.T) {
	s, _ := serve(t, "127.0.0.1:0")
	s.SetPublic("/healthz", "/secret")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(networkListener{ln, "192.0.2.7"})
	at := ln.Addr().String()
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 401, "/secret": 401} {
		if a, body := apitest.Ask(t, "GET", "http://"+at+path); a.StatusCode != want {
			t.Errorf("%s: %s %s, want %d", path, a.Status, body, want)
		}
	}
}

// TestOpen: only what is open, and only on loopback, goes without a token.
func TestOpen(t *testing.T) {
	for address, want := range map[string][2]int{"127.0.0.1:0": {200, 401}, "0.0.0.0:0": {401, 401}} {
		_, at := serve(t, address)
		for i, path := range []string{api.Prefix + "/openapi.json", "/secret"} {
			a, body := apitest.Ask(t, "GET", "http://"+at+path)
			if a.StatusCode != want[i] {
				t.Errorf("%s on %s: %s %s, want %d", path, address, a.Status, body, want[i])
			}
			if a.StatusCode == 401 && a.Header.Get("WWW-Authenticate") != "Bearer" {
				t.Errorf("%s on %s: got the headers %v, want WWW-Authenticate: Bearer", path, address, a.Header)
			}
		}
	}
}

// TestSilentConnections checks that silent connections do not block other callers.
func TestSilentConnections(t *testing.T) {
	_, at := serve(t, "127.0.0.1:0")
	var first net.Conn
	for i := range api.MaxConns {
		c, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if i == 0 {
			first = c
		}
	}
	if a, body := apitest.Ask(t, "GET", "http://"+at+"/healthz"); a.StatusCode != http.StatusOK {
		t.Errorf("/healthz: got %s %q, want 200", a.Status, body)
	}
	_ = first.SetReadDeadline(time.Now().Add(api.HeaderTime / 2)) // it would end then anyway
	if _, err := first.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the first silent connection still has its place")
	}
}

// TestASlowOperationIsAnswered lets the usual time for an answer end before the operation does.
func TestASlowOperationIsAnswered(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	s := httptest.NewUnstartedServer(w.Server.ServeOperation(w.Find("publish").With(api.Slow)))
	s.Config.WriteTimeout = time.Nanosecond
	s.Start()
	defer s.Close()
	answer, err := s.Client().Post(s.URL, "application/json", strings.NewReader(`{"topic": "a"}`))
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
}

// TestDescriptionWithoutParts checks that a server describes only the operations that it has.
func TestDescriptionWithoutParts(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	_, body := apitest.Ask(t, http.MethodGet, "http://"+w.URL+api.Prefix+"/openapi.json")
	if !strings.Contains(body, `"/clients"`) || strings.Contains(body, `"/monitor/probes"`) {
		t.Error("want the paths of the broker, and not those of the monitor")
	}
	apitest.Must[api.Visitor](w, "whoami", nil)
	apitest.Must[api.Page[api.AccessUser]](w, "users", nil)
}
