package auth

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// serviceFunc is a service without a network.
type serviceFunc func(r *http.Request) (status int, body string)

func (f serviceFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := f(r)
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func openWith(t *testing.T, o ServiceOptions, f serviceFunc) (*Authenticator, *logged) {
	o.URL = "http://127.0.0.1/login?key=s3cret"
	o.Timeout = 3 * time.Second
	o.Requests = 32
	g, log := open(t, Options{Methods: []string{Service}, Service: o})
	g.web.client.Transport = f
	return g, log
}

// storm makes n logins at once, and counts their results.
func storm(g *Authenticator, n int) map[packet.Reason]int {
	codes := make(chan packet.Reason, n)
	for range n {
		r := &broker.AuthRequest{Client: &broker.Client{Username: "ada"}, Password: []byte("p")}
		g.Auth(r, func(a broker.AuthAnswer) { codes <- a.Code })
	}
	counts := map[packet.Reason]int{}
	for range n {
		counts[<-codes]++
	}
	return counts
}

func TestOnlyAnOutagePausesRequests(t *testing.T) {
	for status, pauses := range map[int]bool{200: false, 401: false, 403: false, 429: false, 500: false, 502: true, 503: true, 504: true} {
		synctest.Test(t, func(t *testing.T) {
			works := false
			g, _ := openWith(t, ServiceOptions{}, func(*http.Request) (int, string) {
				time.Sleep(time.Millisecond)
				if works {
					return 200, `{"allow": true}`
				}
				return status, ""
			})
			storm(g, 32)
			works = true
			began := time.Now()
			code := login(g, "ada", "p")
			if took := time.Since(began); code.Failed() || (took > breakerPause/2) != pauses {
				t.Errorf("after status %d: got %v after %v, want success, and a pause: %t", status, code, took, pauses)
			}
		})
	}
}

func TestLoginsWaitForTheServiceUntilTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delay := 20 * time.Millisecond
		g, _ := openWith(t, ServiceOptions{}, func(*http.Request) (int, string) {
			time.Sleep(delay)
			return 200, `{"allow": true}`
		})
		if got := storm(g, 1000); got[packet.Success] != 1000 {
			t.Errorf("got %v, want 1000 successes", got)
		}
		delay = 2 * time.Second
		if got := storm(g, 100); got[packet.Success] != 64 || got[packet.ServerBusy] != 36 {
			t.Errorf("got %v, want 64 successes, and that the others are told that the server is busy", got)
		}
	})
}

func TestAYesThatAlsoSaysNo(t *testing.T) {
	for _, text := range []string{
		`{"allow":true,"result":"deny"}`, `{"allow":true,"Result":"Ignore"}`, `{"allow":false,"ALLOW":true}`,
		`{"allow":false,"allow":true}`, `{"allow":true,"ok":false}`, `{"allow":true,"roles":["a"],"roleſ":[]}`,
		`{"allow":true,"rules":[{"deny":"both","topics":["#"],"Topics":["a"]}]}`,
	} {
		if a, _, err := parseDecision([]byte(text), time.Now()); err == nil {
			t.Errorf("%s: got %+v, want a failure", text, a)
		}
	}
}
