package poster

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAnswerIsLimited(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", r.Header.Get("Wait"))
		_, _ = io.Copy(w, r.Body) // the test sees what is missing
	}))
	defer s.Close()
	for body, want := range map[string]error{"1234": nil, "12345": ErrTooLong} {
		r := Request{URL: s.URL, Header: map[string]string{"Wait": "7"}, Body: []byte(body), MaxAnswer: 4}
		a, err := Send(t.Context(), s.Client(), r)
		if err != nil {
			t.Fatal(err)
		}
		if string(a.Body) != "1234" || !errors.Is(a.Incomplete, want) {
			t.Errorf("%s: got %q, %v; want 1234, %v", body, a.Body, a.Incomplete, want)
		}
		if a.RetryAfter != 7*time.Second {
			t.Errorf("got a pause of %v, want 7s", a.RetryAfter)
		}
	}
}

func TestErrorsHideTheURL(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	for _, to := range []string{s.URL + "/s3cret", s.URL + "/s3cret%"} {
		if _, err := Send(t.Context(), s.Client(), Request{URL: to}); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: got %v, want an error without the path", to, err)
		}
	}
}

func TestRedirectRules(t *testing.T) {
	for _, x := range []struct {
		from, to string
		followed bool
	}{
		{"https://a.example/x", "https://a.example/y", true},
		{"https://a.example/x", "https://A.example:443/y", true},
		{"http://a.example/x", "https://a.example/x", true},
		{"https://a.example/x", "http://a.example/x", false},
		{"https://a.example/x", "https://b.example/x", false},
		{"https://a.example/x", "https://a.example:8443/x", false},
		{"https://a.example/x", "https://a.example.evil.example/x", false},
	} {
		from, _ := http.NewRequest(http.MethodPost, x.from, nil)
		to, _ := http.NewRequest(http.MethodPost, x.to, nil)
		to.Response = &http.Response{StatusCode: http.StatusPermanentRedirect, Status: "308 Permanent Redirect"}
		if err := SameServer(to, []*http.Request{from}); (err == nil) != x.followed {
			t.Errorf("from %s to %s: %v", x.from, x.to, err)
		}
	}
}

func TestHostHeader(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Seen", r.Host) }))
	defer s.Close()
	a, err := Send(t.Context(), s.Client(), Request{URL: s.URL, Header: map[string]string{"host": "hooks.example"}})
	if got := a.Header.Get("Seen"); err != nil || got != "hooks.example" {
		t.Errorf("got %q, %v; want hooks.example", got, err)
	}
}
