package alert

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func aboutFreezers(n int) []Message { return []Message{aboutValues(Firing, freezers(n)...)} }

// expectEveryMatch checks that the parts of one message list each of n freezers once, at its offset.
func expectEveryMatch(t *testing.T, parts []Message, n int) {
	t.Helper()
	var got []probe.Match
	for _, m := range parts {
		if m.MatchOffset != len(got) || m.MatchCount != n {
			t.Fatalf("a part begins at %d of %d, want %d of %d",
				m.MatchOffset, m.MatchCount, len(got), n)
		}
		got = append(got, m.Finding.Matches...)
	}
	if !slices.EqualFunc(got, aboutFreezers(n)[0].open.Starts(), func(a, b probe.Match) bool { return a.Device == b.Device }) {
		t.Errorf("got %d matches, want all %d in order", len(got), n)
	}
}

func TestWebhookGetsEveryMatch(t *testing.T) {
	var got []Message
	requests := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		var p payload
		if requests == 3 || json.NewDecoder(r.Body).Decode(&p) != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
		got = append(got, p.Messages...)
	}))
	defer s.Close()
	w := open(t, Webhook{URL: secret.Value{Text: s.URL}})
	if err := w.Send(t.Context(), aboutFreezers(1000)); err == nil {
		t.Fatal("the third request failed, but Send returned no error")
	}
	if err := w.Send(t.Context(), aboutFreezers(1000)); err != nil {
		t.Fatal(err)
	}
	expectEveryMatch(t, got, 1000)

	requests = 0
	chat := open(t, Webhook{URL: secret.Value{Text: s.URL}, Template: `{"text": {{json .Text}}}`})
	if err := chat.Send(t.Context(), aboutFreezers(1000)); err != nil || requests != 1 {
		t.Errorf("a chat got %d requests and %v, want 1", requests, err)
	}
}

func TestCommandGetsEveryMatch(t *testing.T) {
	file := filepath.Join(t.TempDir(), "out")
	w, err := Command{Run: []string{"sh", "-c", `cat >> "$0"`, file}}.Open(secret.Place{})
	if err != nil {
		need.Lack(t, "there is no shell:", err)
	}
	if err := w.Send(t.Context(), aboutFreezers(1000)); err != nil {
		t.Fatal(err)
	}
	var p payload
	text, _ := os.ReadFile(file) // an empty text fails below
	if err := json.Unmarshal(text, &p); err != nil {
		t.Fatal(err)
	}
	expectEveryMatch(t, p.Messages, 1000)
}

func TestMQTTGetsEveryMatch(t *testing.T) {
	for _, o := range []broker.Options{{}, {MaxPacketSize: 2048}} {
		address, retained := startBroker(t, o)
		c, err := client.Dial(t.Context(), address, client.Options{CleanStart: true})
		if err != nil {
			t.Fatal(err)
		}
		received := make(chan Message, 1000)
		receive := func(r *client.Received) {
			var m Message
			if err := json.Unmarshal(r.Payload, &m); err != nil {
				t.Error(err)
			}
			received <- m
		}
		if _, err := c.Subscribe(t.Context(), receive, client.Subscription{Filter: "#", QoS: packet.AtLeastOnce}); err != nil {
			t.Fatal(err)
		}
		if err := open(t, MQTT{URL: address}).Send(t.Context(), aboutFreezers(600)); err != nil {
			t.Fatal(err)
		}
		var got []Message
		for n := 0; n < 600; {
			select {
			case m := <-received:
				if m.Finding != nil { // otherwise it is the short message that is retained
					got = append(got, m)
					n += len(m.Finding.Matches)
				}
			case <-time.After(wait.Patience):
				t.Fatalf("got %d matches, want 600", n)
			}
		}
		expectEveryMatch(t, got, 600)
		if got, want := retained(), "myelin/alerts/value/detectors firing"; got != want {
			t.Errorf("retained is %q, want %q", got, want)
		}
		_ = c.Close()
	}
}

func TestQueueHoldsOneMessageForAnAlert(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		p.refuses(unreachable)
		for n := 500; n > 490; n-- {
			w.finds(freezers(n)...)
			p.after(10 * time.Second)
		}
		w.stop()
		w.start()
		if queued := w.e.senders.waiting()["ops"]; len(queued) != 1 || len(queued[0].Finding.Matches) != probe.MaxListed {
			t.Errorf("the queue holds %d messages, want one with the newest matches", len(queued))
		}
	})
}

// A template gets the further parts only if it lists the matches.
func TestChatTemplatesGetOneShortRequest(t *testing.T) {
	var bodies []string
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short body fails below
		bodies = append(bodies, string(body))
	}))
	defer s.Close()
	ms := append(aboutFreezers(1000), aboutValues(Firing, hallSmoke))
	for template, want := range map[string]string{
		"{{range .Messages}}{{.Text}};{{end}}":                             ms[0].Text() + ";" + ms[1].Text() + ";",
		"{{range .Messages}}{{.State}};{{end}}":                            "firing;firing;",
		"{{range .Messages}}{{(index .Finding.Matches 0).Device}};{{end}}": "freezer-0;hall;",
	} {
		bodies = nil
		chat := open(t, Webhook{URL: secret.Value{Text: s.URL}, Template: template})
		if err := chat.Send(t.Context(), ms); err != nil || !slices.Equal(bodies, []string{want}) {
			t.Errorf("%s: got %v and %d requests, %.80q; want one, %.80q", template, err, len(bodies), bodies, want)
		}
	}
}

func TestWebhookThatRefusesLongRequestsGetsTheAlert(t *testing.T) {
	var got []Message
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var p payload
		if r.ContentLength > 16<<10 || json.NewDecoder(r.Body).Decode(&p) != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		got = append(got, p.Messages...)
	}))
	defer s.Close()
	ms := append(aboutFreezers(1000), aboutValues(Firing, hallSmoke))
	err := open(t, Webhook{URL: secret.Value{Text: s.URL}}).Send(t.Context(), ms)
	if len(got) != 2 || len(got[0].Finding.Matches) != probe.MaxListed || got[0].MatchCount != 1000 {
		t.Fatalf("got %d messages, want the newest of 1000 freezers, and the smoke", len(got))
	}
	if _, never := errors.AsType[permanent](err); !never || deliveredOf(err) != 2 {
		t.Errorf("got %v after %d messages, want a rejection after both", err, deliveredOf(err))
	}
}

func TestHazardInterruptsTheParts(t *testing.T) {
	var x *sender
	var all *senders
	var titles []string
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var p payload
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
			t.Error(err)
		}
		all.mu.Lock()
		defer all.mu.Unlock()
		if titles = append(titles, p.Title); len(titles) == 2 {
			all.queue(x, aboutValues(Changed, hallSmoke))
		}
	}))
	defer s.Close()
	way := open(t, Webhook{URL: secret.Value{Text: s.URL}})
	e, err := New(Plan{Notifiers: map[string]Route{"ops": {Way: way}}}, Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	all = &e.senders
	x = all.ways["ops"]
	warm := aboutFreezers(1000)[0]
	warm.Probe = "freezers"
	warm.At = time.Now()
	warm.spells = spell.Open{}
	for _, match := range freezers(1000) {
		warm.spells.Add(match, nil)
	}
	all.queue(x, warm.withoutSpells())
	all.deliver(t.Context(), x, "", sendTime)
	if len(titles) != 2 {
		t.Fatalf("the smoke has waited for %d requests, want none", len(titles)-2)
	}
	all.deliver(t.Context(), x, "", sendTime)
	if len(titles) != 6 || !strings.Contains(titles[2], "hall") {
		t.Errorf("got %q, want all four parts again, with the smoke", titles)
	}
	if got := e.Sent()["ops"]; got != (Sent{Delivered: 1}) {
		t.Errorf("got %+v, want one delivery and no failure", got)
	}
}

func TestProgramsGetEveryEnd(t *testing.T) {
	const n = 1000
	for isTold, wantStarts := range map[bool]int{true: 0, false: n} {
		m := ending(probe.Recovered, isTold, freezers(n))
		m.Missed = !isTold
		starts := 0
		ends := map[string]bool{}
		for _, p := range payloadsOf([]Message{m}, matchesPerPart) {
			for _, part := range p.Messages {
				if part.State == Firing {
					starts += len(part.Finding.Matches)
					continue
				}
				if part.EndedOffset != len(ends) || part.EndedCount != n || len(part.Ended) > matchesPerPart+probe.MaxListed {
					t.Fatalf("got %d ends at %d of %d, after %d", len(part.Ended), part.EndedOffset, part.EndedCount, len(ends))
				}
				for _, x := range part.Ended {
					ends[x.Device] = true
				}
			}
		}
		if starts != wantStarts || len(ends) != n {
			t.Errorf("told %v: got %d starts and %d ends, want %d and %d", isTold, starts, len(ends), wantStarts, n)
		}
		if text := m.Text(); !strings.Contains(text, "\n980 more recovered") {
			t.Errorf("got the text\n%s\nwant the number of further recoveries", text)
		}
	}
}
