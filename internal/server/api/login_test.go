package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// request sends a request with a token and decodes the answer.
func request(t *testing.T, method, url, token, body string, into any) int {
	t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(a.Body)
	if err != nil {
		t.Fatal(err)
	}
	if into != nil && json.Unmarshal(text, into) != nil {
		t.Fatalf("got %s with the body %s, want JSON for %T", a.Status, text, into)
	}
	return a.StatusCode
}

// TestLoginLink logs a browser in with the link that the owner gets through the control socket.
func TestLoginLink(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	base := "http://" + w.URL + api.Prefix
	link, err := apitest.Call[api.LoginLink](w, "open", nil)
	if err != nil {
		t.Fatal(err)
	}
	page, code, ok := strings.Cut(link.URL, "/#code=")
	if !ok || page != "http://"+w.URL || time.Until(link.Expires) > api.CodeTime {
		t.Fatalf("got %+v, want a link to %s with a code that expires within %v", link, w.URL, api.CodeTime)
	}
	var who api.Visitor
	request(t, "GET", base+"/session", "", "", &who)
	if who.Role != "open" || who.Version != "" || !who.Broker {
		t.Errorf("a stranger is %+v", who)
	}
	var login api.Login
	if got := request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &login); got != http.StatusOK {
		t.Fatalf("the code was refused: %d", got)
	}
	request(t, "GET", base+"/session", login.Token, "", &who)
	if who.Role != "admin" || who.Name != "owner" {
		t.Errorf("after the login: %+v", who)
	}
	if got := request(t, "GET", base+"/stats", login.Token, "", nil); got != http.StatusOK {
		t.Errorf("/stats after the login: got %d, want 200", got)
	}
	if got := request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, nil); got != http.StatusUnauthorized {
		t.Errorf("the code worked twice: %d", got)
	}
	var second api.Login
	request(t, "POST", base+"/session/link", login.Token, "", &link)
	_, code, _ = strings.Cut(link.URL, "/#code=")
	request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &second)
	if second.Token != login.Token {
		t.Errorf("the link of a session gives %+v, want the same session, which one logout ends", second)
	}
	changed := []byte(login.Token)
	changed[len(changed)-3] ^= 1
	if got := request(t, "GET", base+"/stats", string(changed), "", nil); got != http.StatusUnauthorized {
		t.Errorf("a changed session: %d", got)
	}
}

// TestLogOut checks that a logout ends a session with its stream, and no other session.
func TestLogOut(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	base := "http://" + w.URL + api.Prefix
	var mine, other api.Login
	for _, login := range []*api.Login{&mine, &other} {
		_, code, _ := strings.Cut(apitest.Must[api.LoginLink](w, "open", nil).URL, "#code=")
		request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, login)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/stream?watch=/stats", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+mine.Token)
	events, err := http.DefaultClient.Do(r)
	if err != nil || events.StatusCode != http.StatusOK {
		t.Fatal(events, err)
	}
	defer events.Body.Close() //nolint:errcheck // it was only read
	for _, x := range []struct {
		method, path, token string
		want                int
	}{
		{"DELETE", "/session", "", http.StatusBadRequest},
		{"DELETE", "/session", mine.Token, http.StatusOK},
		{"GET", "/stats", mine.Token, http.StatusUnauthorized},
		{"GET", "/stats", other.Token, http.StatusOK},
	} {
		if got := request(t, x.method, base+x.path, x.token, "", nil); got != x.want {
			t.Errorf("%+v: got %d, want %d", x, got, x.want)
		}
	}
	if _, err := io.Copy(io.Discard, events.Body); err != nil {
		t.Errorf("the stream has not ended: %v", err)
	}
}

// TestStream reads an answer, changes it, and reads it again.
func TestStream(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	watch := func(path string) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://broker"+api.Prefix+"/stream?watch="+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		a, err := w.HTTP.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Body.Close() })
		return a
	}
	a := watch("/retained%20/clients/absent")
	if kind := a.Header.Get("Content-Type"); a.StatusCode != http.StatusOK || kind != api.EventStream || !a.Uncompressed {
		t.Fatalf("got %s, %s, compressed: %t; want 200 with a compressed event stream", a.Status, kind, a.Uncompressed)
	}
	begin := make([]byte, 3)
	if _, err := io.ReadFull(a.Body, begin); err != nil || string(begin) != ":\n\n" {
		t.Errorf("begins with %q, %v", begin, err)
	}
	d := readEvents(t, a.Body)
	if e := <-d; e.Path != "/retained" || e.Status != http.StatusOK || !bytes.Contains(e.Body, []byte(`"items":[]`)) {
		t.Errorf("the first event is %+v, want an empty list for /retained", e)
	}
	if e := <-d; e.Path != "/clients/absent" || e.Status == http.StatusOK || !bytes.Contains(e.Body, []byte(`"detail"`)) {
		t.Errorf("a client that does not exist: %+v", e)
	}
	if _, err := apitest.Call[api.Done](w, "publish", map[string]any{"topic": "a/b", "payload": "x", "retain": true}); err != nil {
		t.Fatal(err)
	}
	if e := <-d; e.Path != "/retained" || !bytes.Contains(e.Body, []byte(`"topic":"a/b"`)) {
		t.Errorf("after the change: %s", e.Body)
	}
	for _, wrong := range []string{"", "stats", "/stream", strings.Repeat("/stats%20", api.MaxWatched+1)} {
		if a := watch(wrong); a.StatusCode != http.StatusBadRequest {
			t.Errorf("watch=%q: got %s, want 400", wrong, a.Status)
		}
	}
}

func readEvents(t *testing.T, from io.Reader) <-chan api.Answered {
	all := make(chan api.Answered)
	go func() {
		defer close(all)
		var rest []byte
		piece := make([]byte, 4096)
		for {
			n, err := from.Read(piece)
			rest = append(rest, piece[:n]...)
			for {
				event, after, ok := bytes.Cut(rest, []byte("\n\n"))
				if !ok {
					break
				}
				rest = after
				_, data, _ := bytes.Cut(event, []byte("data: "))
				var x api.Answered
				if len(data) > 0 && json.Unmarshal(data, &x) == nil {
					select {
					case all <- x:
					case <-t.Context().Done():
						return
					}
				}
			}
			if err != nil {
				return
			}
		}
	}()
	return all
}

// TestLoginLinkAtStart gets a link without the control socket, as `serve --login-link` does.
func TestLoginLinkAtStart(t *testing.T) {
	s, at := serve(t, "127.0.0.1:0")
	if link := s.LoginLink(); link != "" {
		t.Errorf("without an address there is the link %s", link)
	}
	s.SetAddress(func(bool) string { return "http://" + at })
	_, code, _ := strings.Cut(s.LoginLink(), "#code=")
	var login api.Login
	if got := request(t, "POST", "http://"+at+api.Prefix+"/session", "", `{"code":"`+code+`"}`, &login); got != http.StatusOK ||
		login.Token == "" {
		t.Errorf("got %d with %+v, want 200 with a token", got, login)
	}
}
