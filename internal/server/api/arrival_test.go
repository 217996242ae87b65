package api_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// withMetrics returns a server without a listener.
func withMetrics(t *testing.T, o api.Options) *api.Server {
	o.Logger = slog.New(slog.DiscardHandler)
	s := api.New(o)
	s.Handle("GET /metrics", api.Open, api.Health(func() error { return nil }))
	t.Cleanup(s.Close)
	return s
}

func TestPublicURL(t *testing.T) {
	const origin = "Origin: https://mqtt.example.test"
	s := withMetrics(t, api.Options{PublicURL: "https://MQTT.example.test:443/broker/", Public: []string{"/readyz"}})
	at := apitest.Listen(t, s, "127.0.0.1:0")
	for _, host := range []string{"mqtt.example.test", "mqtt.example.test:443", at} {
		for path, want := range map[string]int{
			"/": 200, "/js/app.js": 200, api.Prefix + "/session": 200, "/readyz": 200,
			"/metrics": 401, "/healthz": 401, api.Prefix + "/openapi.json": 401, api.Prefix + "/stream": 401,
		} {
			for _, headers := range [][]string{{"Host: " + host}, {"Host: " + host, origin}} {
				if a, text := apitest.Ask(t, "GET", "http://"+at+path, headers...); a.StatusCode != want {
					t.Errorf("%s with %v: got %s, want %d: %.200s", path, headers, a.Status, want, text)
				}
			}
		}
	}
	for header, want := range map[string]int{
		"Host: other.example.test": 421, "Origin: http://mqtt.example.test": 403, origin + ":8443": 403, "Sec-Fetch-Site: same-site": 403,
	} {
		if a, _ := apitest.Ask(t, "GET", "http://"+at+"/js/app.js", header); a.StatusCode != want {
			t.Errorf("with %s: got %s, want %d", header, a.Status, want)
		}
	}
	s.SetAddress(func(bool) string { return "http://" + at })
	if link := s.LoginLink(); !strings.HasPrefix(link, "https://MQTT.example.test:443/broker/#code=") {
		t.Errorf("the link is %s, want the public URL", link)
	}
}

// A proxy on this machine must not publish what is open to this machine only.
func TestProxyWithoutPublicURL(t *testing.T) {
	at := apitest.Listen(t, withMetrics(t, api.Options{}), "127.0.0.1:0")
	for header, want := range map[string]int{
		"Accept: */*": 200, "Forwarded: for=192.0.2.7": 401, "X-Forwarded-For: 192.0.2.7": 401, "X-Forwarded-Proto: https": 401,
	} {
		for path, want := range map[string]int{"/metrics": want, "/healthz": 200} {
			if a, _ := apitest.Ask(t, "GET", "http://"+at+path, header); a.StatusCode != want {
				t.Errorf("%s with %s: got %s, want %d", path, header, a.Status, want)
			}
		}
	}
}

// The password of a proxy opens nothing, and leaves the page a header for its token.
func TestProxyWithAPassword(t *testing.T) {
	const basic = "Authorization: Basic dTpw"
	s := withMetrics(t, api.Options{PublicURL: "https://mqtt.example.test"})
	at := "http://" + apitest.Listen(t, s, "127.0.0.1:0")
	s.SetAddress(func(bool) string { return at })
	_, code, _ := strings.Cut(s.LoginLink(), "#code=")
	var login api.Login
	a, err := http.Post(at+api.Prefix+"/session", "application/json", strings.NewReader(`{"code":"`+code+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(json.NewDecoder(a.Body).Decode(&login), a.Body.Close()); err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]int{"": 403, "Bearer wrong": 403, "Bearer " + login.Token: 200} {
		a, text := apitest.Ask(t, "GET", at+"/metrics", basic, "Myelin-Authorization: "+token)
		if a.StatusCode != want || (want == 403 && !strings.Contains(text, `"status":401`)) {
			t.Errorf("with %q: got %s and %s, want %d", token, a.Status, text, want)
		}
	}
}

// networkListener pretends to listen on all addresses, and that its peers have this one.
type networkListener struct {
	net.Listener
	peer string
}

func (networkListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified} }

func (ln networkListener) Accept() (net.Conn, error) {
	c, err := ln.Listener.Accept()
	return connFrom{c, ln.peer}, err
}

type connFrom struct {
	net.Conn
	peer string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.peer)} }

func TestPortWithACertificate(t *testing.T) {
	ca := pki.New(t.TempDir(), "ca")
	config := &tls.Config{Certificates: []tls.Certificate{ca.Server("127.0.0.1").TLS}}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pki.Pool(ca)}, DisableKeepAlives: true}
	const here, far, proxy = "127.0.0.1", "192.0.2.7", "https://mqtt.example.test"
	for _, x := range []struct {
		peer, publicURL, request, token string
		want                            int
	}{
		{far, "", "GET https /", "", 200},
		{far, "", "GET https /healthz", "", 401},
		{far, "", "GET http /", "", 307},
		{far, "", "GET http /status?a=b%20c", "", 307},
		{far, proxy, "GET http /", "", 307},
		{far, "", "GET http /healthz", "", 400},
		{far, "", "GET http /api/v1/session", "secret", 400},
		{far, "", "POST http /api/v1/session", "", 400},
		{here, "", "GET http /", "", 307},
		{here, "", "GET http /healthz", "", 200},
		{here, "", "GET https /readyz", "", 200},
		{here, "", "GET http /api/v1/session", "", 200},
		{here, "", "GET http /metrics", "", 401},
		{here, "", "GET https /metrics", "", 401},
		{here, proxy, "GET http /", "", 200},
		{here, proxy, "GET http /healthz", "", 401},
	} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		withMetrics(t, api.Options{PublicURL: x.publicURL}).ServeTLS(networkListener{ln, x.peer}, config)
		words := strings.Fields(x.request)
		rest := "://" + ln.Addr().String() + words[2]
		r, _ := http.NewRequestWithContext(t.Context(), words[0], words[1]+rest, nil)
		if x.token != "" {
			r.Header.Set("Authorization", "Bearer "+x.token)
		}
		a, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatalf("%+v: %v", x, err)
		}
		_ = a.Body.Close()
		if to := a.Header.Get("Location"); a.StatusCode != x.want || (x.want == 307 && to != "https"+rest) {
			t.Errorf("%+v: got %s, with the location %q", x, a.Status, to)
		}
	}
}

// A site whose name resolves to this machine (DNS rebinding) has no valid certificate, but plain HTTP needs none.
func TestPlainHTTPNeedsAKnownHost(t *testing.T) {
	for _, x := range []struct {
		publicURL, host string
		want            int
	}{
		{"", "localhost", 200},
		{"", "other.example.test", 421},
		{"https://mqtt.example.test", "mqtt.example.test", 200},
		{"https://mqtt.example.test", "other.example.test", 421},
	} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		withMetrics(t, api.Options{PublicURL: x.publicURL}).ServeTLS(networkListener{ln, "127.0.0.1"}, new(tls.Config))
		if a, _ := apitest.Ask(t, "GET", "http://"+ln.Addr().String()+api.Prefix+"/session", "Host: "+x.host); a.StatusCode != x.want {
			t.Errorf("%+v: got %s, want %d", x, a.Status, x.want)
		}
	}
}
