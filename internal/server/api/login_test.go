package api

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
		t.Fatalf("%s: %s", a.Status, text)
	}
	return a.StatusCode
}

// TestLoginLink logs a browser in with the link that the owner gets through the control socket.
func TestLoginLink(t *testing.T) {
	w := newWorld(t)
	base := "http://" + w.url + Prefix
	link, err := call[LoginLink](w, "open", nil)
	if err != nil {
		t.Fatal(err)
	}
	page, code, ok := strings.Cut(link.URL, "/#code=")
	if !ok || page != "http://"+w.url || time.Until(link.Expires) > codeTime {
		t.Fatalf("%+v", link)
	}
	var who Visitor
	if request(t, "GET", base+"/session", "", "", &who); who.Role != "open" || who.Version != "" || !who.Broker {
		t.Errorf("a stranger is %+v", who)
	}
	var login Login
	if got := request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &login); got != http.StatusOK {
		t.Fatalf("the code was refused: %d", got)
	}
	if request(t, "GET", base+"/session", login.Token, "", &who); who.Role != "admin" || who.Name != "owner" {
		t.Errorf("after the login: %+v", who)
	}
	if got := request(t, "GET", base+"/stats", login.Token, "", nil); got != http.StatusOK {
		t.Errorf("stats: %d", got)
	}
	if got := request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, nil); got != http.StatusUnauthorized {
		t.Errorf("the code worked twice: %d", got)
	}
	var second Login
	request(t, "POST", base+"/session/link", login.Token, "", &link)
	_, code, _ = strings.Cut(link.URL, "/#code=")
	if request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &second); second.Token != login.Token {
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
	w := newWorld(t)
	base := "http://" + w.url + Prefix
	var mine, other Login
	for _, login := range []*Login{&mine, &other} {
		_, code, _ := strings.Cut(must[LoginLink](w, "open", nil).URL, "#code=")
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
			t.Errorf("%+v: got %d", x, got)
		}
	}
	if _, err := io.Copy(io.Discard, events.Body); err != nil {
		t.Errorf("the stream has not ended: %v", err)
	}
}

// TestLogOutIsStored checks that a logout survives a restart, and is forgotten when its session has expired.
func TestLogOutIsStored(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	l := &logins{file: filepath.Join(t.TempDir(), "login.key")}
	logIn := func(now time.Time) string {
		s, _ := l.use(l.newCode(caller{name: "owner", role: Admin}, now), now)
		token, err := l.sign(s)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	logOut := func(token string, now time.Time) error {
		s, id, _ := l.verify(token)
		return l.end(t.Context(), s, id, now)
	}
	ended, other := logIn(now), logIn(now)
	if err := logOut(ended, now); err != nil {
		t.Fatal(err)
	}
	l = &logins{file: l.file}
	for token, want := range map[string]bool{ended: false, ended + "\n": false, other: true} { // base64 skips line breaks
		if _, got := l.open(token, now); got != want {
			t.Errorf("after a restart %q is valid: %t, want %t", token, got, want)
		}
	}
	later := now.Add(2 * sessionTime)
	last := logIn(later)
	l.file = filepath.Join(l.file, "not a folder")
	if err := logOut(last, later); err == nil || len(l.ended) != 1 {
		t.Errorf("got %v and %d ended sessions, want an error and 1", err, len(l.ended))
	}
	if _, ok := l.open(last, later); ok {
		t.Error("a session stays valid if its end cannot be stored")
	}
}

// TestSessions checks what a signed session proves, and for how long.
func TestSessions(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	file := filepath.Join(t.TempDir(), "login.key")
	l := &logins{file: file}
	s, ok := l.use(l.newCode(caller{name: "owner", role: Operate}, now), now)
	if !ok {
		t.Fatal("the code does not work")
	}
	text, err := l.sign(s)
	if err != nil {
		t.Fatal(err)
	}
	restarted := &logins{file: file}
	if who, ok := restarted.open(text, now); !ok || who != (caller{name: "owner", role: Operate}) {
		t.Errorf("after a restart: %+v, %t", who, ok)
	}
	if _, ok := restarted.open(text, now.Add(sessionTime)); ok {
		t.Error("the session does not expire")
	}
	if _, ok := new(logins).open(text, now); ok {
		t.Error("another key accepts it")
	}
	if _, ok := l.use(l.newCode(caller{name: "owner", role: Admin}, now), now.Add(codeTime)); ok {
		t.Error("the code does not expire")
	}
	for _, wrong := range []string{"", sessionPrefix, sessionPrefix + ".", sessionPrefix + "e30.e30", "x" + text} {
		if _, ok := l.open(wrong, now); ok {
			t.Errorf("%q is accepted", wrong)
		}
	}
	first := l.newCode(caller{name: "owner", role: Admin}, now)
	for range maxCodes {
		l.newCode(caller{name: "owner", role: Admin}, now)
	}
	if _, ok := l.use(first, now); ok || len(l.codes) != maxCodes {
		t.Errorf("%d codes are kept", len(l.codes))
	}
}

// TestStream reads an answer, changes it, and reads it again.
func TestStream(t *testing.T) {
	w := newWorld(t)
	watch := func(path string) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://broker"+Prefix+"/stream?watch="+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		a, err := w.local.http.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Body.Close() })
		return a
	}
	a := watch("/retained%20/monitor/probes")
	if kind := a.Header.Get("Content-Type"); a.StatusCode != http.StatusOK || kind != eventStream || !a.Uncompressed {
		t.Fatalf("%s, %s, compressed: %t", a.Status, kind, a.Uncompressed)
	}
	begin := make([]byte, 3)
	if _, err := io.ReadFull(a.Body, begin); err != nil || string(begin) != ":\n\n" {
		t.Errorf("begins with %q, %v", begin, err)
	}
	d := readEvents(t, a.Body)
	if e := <-d; e.Path != "/retained" || e.Status != http.StatusOK || !bytes.Contains(e.Body, []byte(`"items":[]`)) {
		t.Errorf("first: %+v", e)
	}
	if e := <-d; e.Path != "/monitor/probes" || e.Status == http.StatusOK || !bytes.Contains(e.Body, []byte(`"detail"`)) {
		t.Errorf("without a monitor: %+v", e)
	}
	if _, err := call[Done](w, "publish", map[string]any{"topic": "a/b", "payload": "x", "retain": true}); err != nil {
		t.Fatal(err)
	}
	if e := <-d; e.Path != "/retained" || !bytes.Contains(e.Body, []byte(`"topic":"a/b"`)) {
		t.Errorf("after the change: %s", e.Body)
	}
	for _, wrong := range []string{"", "stats", "/stream", strings.Repeat("/stats%20", maxWatched+1)} {
		if a := watch(wrong); a.StatusCode != http.StatusBadRequest {
			t.Errorf("%q: %s", wrong, a.Status)
		}
	}
}

func readEvents(t *testing.T, from io.Reader) <-chan answered {
	all := make(chan answered)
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
				var x answered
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
	s.SetAddress("http://" + at)
	_, code, _ := strings.Cut(s.LoginLink(), "#code=")
	var login Login
	if got := request(t, "POST", "http://"+at+Prefix+"/session", "", `{"code":"`+code+`"}`, &login); got != http.StatusOK ||
		login.Token == "" {
		t.Errorf("%d, %+v", got, login)
	}
}
