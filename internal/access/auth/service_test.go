package auth

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/packet"
)

// fakeService is a service without a network, for tests with a simulated clock.
type fakeService struct {
	mu   sync.Mutex
	text string // "": it fails
	hold chan struct{}
	got  []serviceRequest
}

func (s *fakeService) RoundTrip(r *http.Request) (*http.Response, error) {
	var q serviceRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil || r.Header.Get("Authorization") != "Bearer t0ken" {
		return nil, err
	}
	if s.hold != nil {
		select {
		case <-s.hold:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, q)
	if s.text == "" {
		return nil, net.ErrClosed
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(s.text))}, nil
}

func (s *fakeService) say(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text = text
}

func openService(t *testing.T, s *fakeService) (*Authenticator, *logged) {
	g, log := open(t, Options{Methods: []string{Service}, Service: ServiceOptions{
		URL: "http://127.0.0.1/", TokenFile: write(t, "token", "t0ken\n"), Timeout: 2 * time.Second, Requests: 2, Cache: time.Minute,
	}})
	g.web.client.Transport = s
	return g, log
}

func TestService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeService{}
		g, log := openService(t, s)
		f := func(text, password string, want packet.Reason) broker.AuthAnswer {
			t.Helper()
			s.say(text)
			a := ask(g, &broker.AuthRequest{
				Client: &broker.Client{ID: "c", Username: "ada", Version: packet.V5}, Password: []byte(password),
			})
			if a.Code != want {
				t.Errorf("%s: %v, want %v\n%s", text, a, want, log)
			}
			return a
		}
		a := f(`{"allow":true,"username":"Ada","rules":[{"allow":"both","topics":["a/#"]}],"expires":60}`, "p", packet.Success)
		if _, granted := a.Grant.(*acl.Policy); !granted || a.Username != "Ada" || time.Until(a.Expires) != time.Minute {
			t.Errorf("got %+v, want a grant, the user Ada and an expiry in one minute", a)
		}
		if q := s.got[0]; q != (serviceRequest{
			Username: "ada", Password: "p", ClientID: "c", Address: "192.0.2.1", Protocol: packet.V5.String(),
		}) {
			t.Errorf("the service got %+v, want ada's credentials from client c at 192.0.2.1 with MQTT 5", q)
		}
		f(`{"allow":true}`, strings.Repeat("x", maxToken), packet.Success)
		f(`{"allow":true}`, strings.Repeat("x", maxToken+1), packet.BadUserNameOrPassword)
		f(`{"allow":false,"reason":"barred"}`, "p", packet.BadUserNameOrPassword)
		if !strings.Contains(log.String(), "the service refused: barred") {
			t.Errorf("want the service's reason in the log, got:\n%s", log)
		}
		for _, text := range []string{
			`{}`, `{"allow":"true"}`, `[]`, `true`, `{"allow":true,"rules":"all"}`, `{"allow":true,"username":"\u0000"}`,
		} {
			f(text, "p", packet.ServerUnavailable)
			f(`{"allow":true}`, "p", packet.Success) // the breaker is closed
		}
		// An answer is cached as long as the service says, and for a minute at most.
		f(`{"allow":true,"cache":3600}`, "kept", packet.Success)
		f(`{"allow":false}`, "kept", packet.Success)
		f(`{"allow":false}`, "other", packet.BadUserNameOrPassword)
		time.Sleep(time.Minute)
		f(`{"allow":false}`, "kept", packet.BadUserNameOrPassword)
		if strings.Contains(log.String(), "t0ken") || strings.Contains(log.String(), "other") {
			t.Error("a secret is in the log")
		}
		g.Close()
	})
}

// TestServiceFails checks that clients are refused quickly while the service fails, and that the service is spared
// until it works again.
func TestServiceFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeService{hold: make(chan struct{})}
		g, log := openService(t, s)
		start := time.Now()
		for range 3 {
			if got := storm(g, 2); got[packet.ServerUnavailable] != 2 {
				t.Errorf("got %v, want %v twice", got, packet.ServerUnavailable)
			}
		}
		if d := time.Since(start); d > 6*time.Second { // the breaker has opened at the fifth
			t.Errorf("it took %s", d)
		}
		if !strings.Contains(log.String(), `err="no answer within 2s"`) {
			t.Errorf("the log does not say why: %s", log)
		}
		close(s.hold)
		s.say(`{"allow":true}`)
		if c := login(g, "ada", "p"); c != packet.Success {
			t.Errorf("after six timeouts: got %v, want success", c)
		}
		g.Close()
		if c := login(g, "ada", "p"); c == packet.Success {
			t.Error("accepted by a closed authenticator")
		}
	})
}

// FuzzDecision checks that an invalid answer admits no client.
func FuzzDecision(f *testing.F) {
	f.Add(`{"allow":true,"username":"a","rules":[{"deny":"both","topics":["#"]}],"cache":1e300,"expires":-1}`)
	f.Fuzz(func(t *testing.T, text string) {
		a, keep, err := parseDecision([]byte(text), time.Unix(0, 0))
		if (err != nil && a.verdict == yes) || keep < 0 || (a.verdict == yes && !strings.Contains(text, "true")) {
			t.Errorf("%+v %v %v", a, keep, err)
		}
	})
}
