package monitor

import (
	"encoding/hex"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func TestAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	at := strings.TrimPrefix(w.Broker.Addresses()[0], "tcp://")
	for _, told := range []map[string]any{
		{"target": "mqtt://ann:sesame@" + at, "password": "sesame"},
		{"target": at, "kind": "will", "username": "ann", "password": "sesame"}, {"target": "tcp://" + at, "topic": "a/b"},
	} {
		x := must[RunInfo](w, "test", told)
		if x.Class != "ok" || x.Total <= 0 || x.Phases["connect"] <= 0 || len(x.Trace) < 6 ||
			x.Trace[0].Phase != "connect" || x.Location != "cellar" {
			t.Errorf("%v: got %+v, want a successful run at cellar with durations and at least 6 packets, from connect on", told, x)
		}
		if topic, ok := told["topic"].(string); ok && !strings.Contains(strings.Join(x.Packets, "\n"), topic) {
			t.Errorf("no packet has the topic: %s", x.Packets)
		}
	}
	if s := w.Log.String(); strings.Count(s, "operation=test") != 3 || strings.Contains(s, "sesame") ||
		!strings.Contains(s, "target=mqtt://"+at) {
		t.Errorf("the log is %s", s)
	}
	for _, told := range []map[string]any{
		{}, {"target": "unix:///run/x.sock"}, {"target": "http://" + at}, {"target": at, "kind": "http"},
		{"target": at, "kind": "silence"}, {"target": at, "topic": "a/#"},
	} {
		if _, err := call[RunInfo](w, "test", told); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", told, err)
		}
	}
}

func TestAddressWithoutMonitor(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if x := must[RunInfo](w, "test", map[string]any{"target": w.Broker.Addresses()[0]}); x.Class != "ok" {
		t.Errorf("got %+v, want the class ok", x)
	}
}

// TestAddressShowsNoAnswers: the answer of a server that is not MQTT stays on the machine.
func TestAddressShowsNoAnswers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	const text = "inner-matters"
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			w.Header().Set("Location", "http://"+text)
			w.WriteHeader(http.StatusFound)
			return
		}
		http.Error(w, text, http.StatusNotFound)
	}))
	defer web.Close()
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	go func() {
		for {
			c, err := plain.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte(text + "\r\n")) // the test notices
		}
	}()
	at := strings.TrimPrefix(web.URL, "http://")
	for _, target := range []string{
		"ws://" + at, "ws://" + at + "/moved", "mqtt://" + plain.Addr().String(), "ws://" + plain.Addr().String(),
	} {
		x := must[RunInfo](w, "test", map[string]any{"target": target, "kind": "connect"})
		b, err := json.Marshal(x)
		if err != nil {
			t.Fatal(err)
		}
		if s := string(b); x.Class == "ok" || x.Message == "" || strings.Contains(s, text[:5]) ||
			strings.Contains(s, hex.EncodeToString([]byte(text[:5]))) {
			t.Errorf("%s: got %s, want a failure whose message does not reveal the server's answer", target, s)
		}
	}
}

// TestAddressShowsProgress has a server that answers nothing until the client has seen that the test waits for it.
func TestAddressShowsProgress(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.watch()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	seen := make(chan struct{})
	go func() {
		for {
			c, err := server.Accept()
			if err != nil {
				return
			}
			<-seen
			c.Close()
		}
	}()
	body := strings.NewReader(`{"target":"mqtt://` + server.Addr().String() + `","kind":"connect"}`)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://broker"+api.Prefix+"/monitor/test", body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "application/json, application/jsonl")
	a, err := w.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	if kind := a.Header.Get("Content-Type"); kind != "application/jsonl" {
		t.Errorf("the answer is %s", kind)
	}
	var x RunInfo
	waits := false
	for d := json.NewDecoder(a.Body); d.More(); {
		x = RunInfo{}
		if err := d.Decode(&x); err != nil {
			t.Fatal(err)
		}
		if !waits && x.Phase == "connect" && len(x.Trace) == 1 {
			if _, ok := x.Phases["tcp"]; !ok || x.Class != "running" || x.Trace[0].Phase != "connect" {
				t.Errorf("while it waits: %+v", x)
			}
			waits = true
			close(seen)
		}
	}
	if !waits || x.Class != "connection" || x.Phase != "connect" || x.Message == "" {
		t.Errorf("waited: %v, result: %+v", waits, x)
	}
}

func TestAddressesAreLimited(t *testing.T) {
	t.Parallel()
	var p testLimit
	now := time.Now()
	for i := range maxTests {
		if wait := p.take(now.Add(time.Duration(i) * time.Second)); wait != 0 {
			t.Fatalf("test %d has to wait %v", i, wait)
		}
	}
	if wait := p.take(now.Add(maxTests * time.Second)); wait != testTime-maxTests*time.Second {
		t.Errorf("one more has to wait %v", wait)
	}
	if wait := p.take(now.Add(testTime)); wait != 0 {
		t.Errorf("later it has to wait %v", wait)
	}

	w := newWorld(t)
	w.watch()
	for i := range w.part.tests.starts {
		w.part.tests.starts[i] = now.Add(time.Hour)
	}
	_, err := call[RunInfo](w, "test", map[string]any{"target": w.Broker.Addresses()[0]})
	if apitest.Status(err) != http.StatusTooManyRequests {
		t.Errorf("through the API: %v", err)
	}
}

// TestServerURLHidesSecrets also has passwords that are not encoded as a URL requires.
func TestServerURLHidesSecrets(t *testing.T) {
	for url, want := range map[serverURL]string{
		"mqtt://host:1883":                "mqtt://host:1883",
		"mqtt://ann:sesame@host/x":        "mqtt://host/x",
		"ann:ses@me@host":                 "host",
		"wss://ann:sesame@host/x?token=1": "wss://host/x",
		"mqtt://ann:ses?ame@host":         "mqtt://...",
		"wss://host/x?token=ses@me":       "wss://...",
	} {
		if got := url.String(); got != want {
			t.Errorf("%s: %s, want %s", string(url), got, want)
		}
	}
}
