package alert

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/test/need"
)

// opener is the configuration of a receiver.
type opener interface {
	Open(secret.Place) (Notifier, error)
}

func open(t *testing.T, o opener) Notifier {
	t.Helper()
	w, err := o.Open(secret.Place{})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// outage returns firing alerts of n probes, each with a long text.
func outage(n int) []Message {
	var all []Message
	for i := range n {
		m := messages()[0]
		m.Probe = fmt.Sprintf("heater %d", i)
		m.Description = strings.Repeat("ä<b>&", 30)
		all = append(all, m)
	}
	return all
}

func TestRedirects(t *testing.T) {
	got := map[string]string{}
	record := func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		got[r.URL.Path] = r.Method + " " + string(b) + " " + r.Header.Get("X-Key")
	}
	other := httptest.NewServer(http.HandlerFunc(record))
	defer other.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/new", record)
	for _, status := range []int{301, 302, 303, 307, 308} {
		mux.Handle(fmt.Sprintf("/%d", status), http.RedirectHandler("/new", status))
	}
	mux.Handle("/away", http.RedirectHandler(other.URL+"/secret", http.StatusTemporaryRedirect))
	mux.Handle("/loop", http.RedirectHandler("/loop", http.StatusTemporaryRedirect))
	s := httptest.NewServer(mux)
	defer s.Close()

	for _, x := range []struct {
		path, err string
	}{
		{"/307", ""},
		{"/308", ""},
		{"/301", "301 Moved Permanently"},
		{"/302", "302 Found"},
		{"/303", "303 See Other"},
		{"/away", other.URL},
		{"/loop", "redirects"},
	} {
		clear(got)
		err := open(t, Webhook{URL: secret.Value{Text: s.URL + x.path}, Template: "fire", Header: map[string]string{"X-Key": "k"}}).
			Send(t.Context(), messages())
		if x.err == "" {
			if err != nil || got["/new"] != "POST fire k" {
				t.Errorf("%s: %v, the new address got %q", x.path, err, got)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), x.err) || !strings.Contains(err.Error(), "url") ||
			strings.Contains(err.Error(), "/secret") || len(got) > 0 {
			t.Errorf("%s: %v, another address got %q", x.path, err, got)
		}
	}
}

func TestAnswersOfAServer(t *testing.T) {
	var status int
	var retryAfter string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if retryAfter != "" {
			w.Header().Set("Retry-After", retryAfter)
		}
		w.WriteHeader(status)
	}))
	defer s.Close()
	w := open(t, Webhook{URL: secret.Value{Text: s.URL}})
	for _, x := range []struct {
		status     int
		retryAfter string
		again      bool
		after      time.Duration
	}{
		{400, "", false, 0},
		{404, "60", false, 0},
		{408, "", true, 0},
		{425, "", true, 0},
		{429, "120", true, 2 * time.Minute},
		{429, "soon", true, 0},
		{429, "-5", true, 0},
		{500, "", true, 0},
		{503, "7", true, 7 * time.Second},
		{503, time.Now().Add(time.Hour).UTC().Format(http.TimeFormat), true, time.Hour},
	} {
		status = x.status
		retryAfter = x.retryAfter
		err := w.Send(t.Context(), messages())
		var p permanent
		if err == nil || errors.As(err, &p) == x.again {
			t.Errorf("%d: %v, again: %v", x.status, err, !errors.As(err, &p))
		}
		if text := fmt.Sprint(err); !strings.HasSuffix(text, http.StatusText(x.status)) {
			t.Errorf("%d without a text is %q", x.status, text)
		}
		if got := retry.Requested(err); got > x.after || got < x.after-10*time.Second || (x.after > 0 && got == 0) {
			t.Errorf("%d, Retry-After %q: wait %v", x.status, x.retryAfter, got)
		}
	}
}

// busy is a receiver that demands a pause between attempts.
type busy struct {
	summaryNotifier
	rest time.Duration // of the first attempt
}

func (b *busy) Send(ctx context.Context, ms []Message) error {
	if err := b.summaryNotifier.Send(ctx, ms); err != nil || b.rest == 0 {
		return err
	}
	rest := b.rest
	b.rest = 0
	return retry.After(errors.New("too many requests"), rest)
}

func TestRetryAfterIsObeyed(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		b := &busy{rest: 3 * time.Minute}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{
			"ops": {Way: b, Grouping: Grouping{By: []string{"house"}, Wait: time.Second}},
		}})
		defer w.stop()
		w.fails("a1")
		time.Sleep(2 * time.Second)
		first := time.Now()
		w.fails("b1") // of another group, which has to wait as well
		time.Sleep(10 * time.Minute)
		if got := b.take(); got != "firing a1; firing a1; firing b1" && got != "firing a1; firing b1; firing a1" {
			t.Fatalf("it was sent %q", got)
		}
		if wait := b.at[1].Sub(first); wait < 2*time.Minute+50*time.Second || wait > 3*time.Minute {
			t.Errorf("the second attempt came after %v", wait)
		}
	})
}

// ntfyServer behaves as ntfy does without attachments: a text of 4096 bytes or more is refused.
func ntfyServer(t *testing.T) (url string, got *string) {
	got = new(string)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		if len(b) >= 4096 || !utf8.Valid(b) {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"code":40014,"http":400,"error":"invalid request: attachments not allowed"}`)
			return
		}
		*got = string(b)
	}))
	t.Cleanup(s.Close)
	return s.URL, got
}

func TestNtfyMessagesFit(t *testing.T) {
	url, got := ntfyServer(t)
	w := open(t, Ntfy{URL: secret.Value{Text: url + "/kitchen"}})
	if err := w.Send(t.Context(), outage(40)); err != nil {
		t.Fatal(err)
	}
	told := strings.Count(*got, "the heater is silent")
	if told < 5 || !strings.HasSuffix(*got, fmt.Sprintf("\n\nand %d more", 40-told)) {
		t.Errorf("%d alerts are told in %d bytes:\n%s", told, len(*got), *got)
	}
	long := messages()
	long[0].Last.Message = strings.Repeat("ü", 10000)
	if err := w.Send(t.Context(), append(long, outage(3)...)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(*got, "characters omitted") || !strings.HasSuffix(*got, "and 3 more") || len(*got) < 4000 {
		t.Errorf("a long text became %d bytes:\n%s", len(*got), *got)
	}
	broken := messages()
	broken[0].Probe = "heater\nX-Other: 1"
	if err := w.Send(t.Context(), broken); err != nil {
		t.Errorf("a name with a line break: %v", err)
	}
}

func TestSlackText(t *testing.T) {
	var got struct{ Text string }
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
	}))
	defer s.Close()
	w := open(t, Slack{URL: secret.Value{Text: s.URL}})
	ms := messages()
	ms[0].Probe = "<!here>"
	ms[0].Last.Message = "<!channel> & <https://evil.example|click>"
	if err := w.Send(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
	if strings.ContainsAny(got.Text, "<>") || !strings.Contains(got.Text, "&lt;!channel&gt; &amp; &lt;https://evil.example|click&gt;") ||
		!strings.Contains(got.Text, "&lt;!here&gt;") {
		t.Errorf("Slack got\n%s", got.Text)
	}
	if err := w.Send(t.Context(), outage(40)); err != nil {
		t.Fatal(err)
	}
	told := strings.Count(got.Text, "the heater is silent")
	if n := utf8.RuneCountInString(got.Text); n > 4000 || told < 5 || !strings.HasSuffix(got.Text, fmt.Sprintf("and %d more", 40-told)) {
		t.Errorf("%d alerts are told in %d characters:\n%s", told, n, got.Text)
	}
}

// pagerDutyServer behaves as the Events API v2 does, and notes "action key" of what it accepted.
func pagerDutyServer(t *testing.T) (url string, got *[]string) {
	got = new([]string)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var e struct {
			RoutingKey  string `json:"routing_key"`
			EventAction string `json:"event_action"`
			DedupKey    string `json:"dedup_key"`
			Payload     struct{ Summary, Source, Severity string }
		}
		b, _ := io.ReadAll(r.Body)
		err := json.Unmarshal(b, &e)
		known := slices.Contains([]string{"critical", "error", "warning", "info"}, e.Payload.Severity)
		if err != nil || len(b) > 512<<10 || len(e.DedupKey) > 255 || utf8.RuneCountInString(e.Payload.Summary) > 1024 ||
			e.Payload.Source == "" || !known {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"status":"invalid event","message":"Event object is invalid"}`)
			return
		}
		*got = append(*got, e.EventAction+" "+e.DedupKey)
		w.WriteHeader(http.StatusAccepted)
	}))
	t.Cleanup(s.Close)
	return s.URL, got
}

func TestPagerDutyLimits(t *testing.T) {
	need.Long(t)
	url, got := pagerDutyServer(t)
	w := open(t, PagerDuty{Key: secret.Value{Text: strings.Repeat("k", 32)}, URL: url})
	ms := outage(2)
	ms[0].Probe = strings.Repeat("ö", 2000)
	ms[0].Last = &probe.Result{Target: "mqtt://h", Class: probe.FailTimeout, Message: strings.Repeat("x", 1<<20)}
	if err := w.Send(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
	for i := range ms {
		ms[i].State = Resolved
	}
	if err := w.Send(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
	if len(*got) != 4 || strings.TrimPrefix((*got)[0], "trigger") != strings.TrimPrefix((*got)[2], "resolve") ||
		(*got)[3] != "resolve myelin/down/heater 1" {
		t.Errorf("it got %q", *got)
	}
}

// slow delivers three messages in each attempt, like a receiver that needs a request for each.
type slow struct{ summaryNotifier }

func (s *slow) Send(ctx context.Context, ms []Message) error {
	if err := s.summaryNotifier.Send(ctx, ms[:min(3, len(ms))]); err != nil || len(ms) <= 3 {
		return err
	}
	return Partly(context.DeadlineExceeded, 3)
}

func TestDeliveredMessagesAreNotResent(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := &slow{}
		probes := map[string]map[string]string{}
		for i := range 9 {
			probes[fmt.Sprint(i)] = nil
		}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: probes, Notifiers: map[string]Route{"ops": {Way: s}}})
		defer w.stop()
		w.fails("0", "1", "2", "3", "4", "5", "6", "7")
		time.Sleep(15 * time.Second) // the pauses do not grow while it makes progress
		if got := s.take(); got != "firing 0, firing 1, firing 2; firing 3, firing 4, firing 5; firing 6, firing 7" {
			t.Errorf("it was sent %q", got)
		}
		if d := w.e.Deliveries(); len(d) != 1 || d[0].Error != "" {
			t.Errorf("deliveries are %+v", d)
		}
	})
}

func TestPagerDutyGoesOnWhereItStopped(t *testing.T) {
	events := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		events++
		if events > 2 {
			w.Header().Set("Retry-After", "30")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer s.Close()
	err := open(t, PagerDuty{Key: secret.Value{Text: "k"}, URL: s.URL}).Send(t.Context(), outage(5))
	if deliveredOf(err) != 2 || retry.Requested(err) != 30*time.Second || events != 3 {
		t.Errorf("%d of %d were delivered: %v", deliveredOf(err), events, err)
	}
}

func TestPagerDutyRefusesOneOfSeveral(t *testing.T) {
	url, got := pagerDutyServer(t)
	w := open(t, PagerDuty{Key: secret.Value{Text: strings.Repeat("k", 32)}, URL: url})
	ms := outage(3)
	ms[0].Severity = "unknown"
	if err := w.Send(t.Context(), ms); !errors.As(err, new(permanent)) {
		t.Errorf("got %v", err)
	}
	if len(*got) != 2 {
		t.Errorf("it got %q", *got)
	}
}
