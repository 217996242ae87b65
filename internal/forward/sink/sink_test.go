package sink

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/test/port"
)

// server records the requests that its handler does not answer itself.
type server struct {
	*httptest.Server
	mu        sync.Mutex
	got, keys []string
}

func serve(t *testing.T, answers func(w http.ResponseWriter, r *http.Request, body string) bool) *server {
	s := new(server)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keys = append(s.keys, r.Header.Get("Idempotency-Key"))
		if answers == nil || !answers(w, r, string(body)) {
			s.got = append(s.got, fmt.Sprint(r.RequestURI, " ", r.Header.Get("Content-Type"), " ", string(body)))
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *server) expect(t *testing.T, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.got, want) {
		t.Errorf("got  %q\nwant %q", s.got, want)
	}
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	var refused time.Time
	web := serve(t, func(w http.ResponseWriter, r *http.Request, body string) bool {
		switch {
		case refused.IsZero():
			refused = time.Now()
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		case time.Since(refused) < time.Second:
			t.Error("the sink ignores Retry-After")
		case body == "bad":
			w.WriteHeader(http.StatusUnprocessableEntity)
		case body == "moved" && r.URL.Path != "/new":
			http.Redirect(w, r, "/new", http.StatusTemporaryRedirect)
		default:
			return false
		}
		return true
	})
	s := start(t, "- {name: s, topics: ['a/{x}', 'a/+', '#'], except: [a/no], http: {url: '"+web.URL+"/{x}'}}")
	s.publish("a/no", "1")
	s.publish("a/b c", "{}", "bad", "moved", "\xff", "1")
	if got := s.drained(); got.Rejected != 1 || got.Forwarded != 4 {
		t.Errorf("got %+v, want 1 rejected and 4 forwarded", got)
	}
	web.expect(t, "/b%20c application/json {}", "/new text/plain; charset=utf-8 moved", "/b%20c application/octet-stream \xff",
		"/b%20c application/json 1")
	if k := web.keys; k[0] == "" || k[0] != k[1] || len(slices.Compact(slices.Sorted(slices.Values(k)))) != 5 {
		t.Errorf("each message needs one key of its own: %q", k)
	}
}

// TestNoAnswerBlamesTheServerAlone has answers that also come when the URL is wrong.
func TestNoAnswerBlamesTheServerAlone(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			web := serve(t, func(w http.ResponseWriter, _ *http.Request, body string) bool {
				if body == "1" {
					return false
				}
				http.Error(w, "cannot take "+body, status)
				return true
			})
			s := start(t, "- {name: s, topics: [a], http: {url: '"+web.URL+"'}}")
			s.publish("a", "Client sent an HTTP request to an HTTPS server", "1", "1", "1")
			if got := s.drained(); got.Rejected != 1 || got.Forwarded != 3 {
				t.Errorf("got %+v, want 1 rejected and 3 forwarded", got)
			}
		})
	}
}

func TestBatchesWaitThroughAReload(t *testing.T) {
	t.Parallel()
	away, err := port.Free()
	must(t, err)
	s := start(t, "- {name: s, topics: [a], http: {url: 'http://"+away+"', batch: true}}")
	s.publish("a", "1", "text", `{"a":2}`)
	if got := s.until(func(x forward.Status) bool { return x.State == forward.Waiting }); !strings.Contains(got.Hint, "running") {
		t.Errorf("got %+v, want a hint that asks whether the server is running", got)
	}
	web := serve(t, nil)
	s.apply("- {name: s, topics: [a, b], http: {url: '" + web.URL + "', batch: true}}")
	s.drained()
	if got := strings.ReplaceAll(strings.Join(web.got, ""), "]/ application/json [", ","); got != `/ application/json [1,"text",{"a":2}]` {
		t.Errorf("got %v, want the three payloads in order, in JSON arrays", got)
	}
}

// TestFaultsOfTheServer checks that they cost no message, have a hint, and show no secret.
func TestFaultsOfTheServer(t *testing.T) {
	t.Parallel()
	other := serve(t, nil)
	echo := serve(t, func(w http.ResponseWriter, r *http.Request, body string) bool {
		var status int
		_, _ = fmt.Sscan(body, &status)
		w.Header().Set("Location", other.URL+r.RequestURI)
		w.WriteHeader(status)
		fmt.Fprint(w, strings.Repeat(".", 290), strings.Fields(r.Header.Get("Authorization"))[1], r.RequestURI)
		return true
	})
	secure := httptest.NewUnstartedServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	for _, x := range [][3]string{
		{echo.URL, "401", "credentials"}, {echo.URL, "404", "path"}, {echo.URL, "503", "Service Unavailable"},
		{echo.URL, "307", "another server"}, {echo.URL, "302", "lose the message"}, {secure.URL, "", "`ca`"},
		{strings.Replace(secure.URL, "https", "http", 1), "", "write https://"},
		{strings.Replace(echo.URL, "http", "https", 1), "", "write http://"},
	} {
		s := start(t, "- {name: s, topics: [a], http: {url: '"+x[0]+"/hunter1?k=hunter2', header: {Authorization: Bearer hunter3hunter3}}}")
		s.publish("a", x[1])
		got := s.until(func(x forward.Status) bool { return x.State == forward.Waiting && x.Backlog > 0 })
		if got.Backlog != 1 || !strings.Contains(got.Error+got.Hint, x[2]) || strings.Contains(fmt.Sprint(got), "hunt") {
			t.Errorf("%v: got %+v, want a backlog of 1, %q in the error or hint, and no secret", x, got, x[2])
		}
		s.set.Close()
	}
	other.expect(t)
}

// TestInfluxDB2 uses a mock, because Debian has only version 1.
func TestInfluxDB2(t *testing.T) {
	t.Parallel()
	points := map[string]bool{}
	db := serve(t, func(w http.ResponseWriter, r *http.Request, body string) bool {
		switch token := r.Header.Get("Authorization"); {
		case r.RequestURI != "/base/api/v2/write?bucket=a%26b&org=my+home":
			w.WriteHeader(http.StatusNotFound)
		case token != "Token right":
			http.Error(w, `{"code":"unauthorized","message":"`+token+`"}`, http.StatusUnauthorized)
		case strings.Contains(body, "conflict"):
			http.Error(w, `{"code":"unprocessable entity","message":"field type conflict"}`, http.StatusUnprocessableEntity)
		default:
			for line := range strings.Lines(body) {
				points[strings.Fields(line)[2]] = true
			}
			w.WriteHeader(http.StatusNoContent)
		}
		return true
	})
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte("hunter2\n"), 0o600))
	s := start(t, "- {name: s, topics: [a], influxdb: {url: '"+db.URL+"/base/', org: my home, bucket: a&b, token: {file: '"+token+"'}}}")
	s.publish("a", slices.Concat(slices.Repeat([]string{"1"}, 50), []string{`{"conflict":1}`, "2"})...)
	got := s.until(func(x forward.Status) bool { return x.State == forward.Waiting })
	if got.Backlog != 52 || got.Hint != "check the token" || strings.Contains(fmt.Sprint(got), "hunter2") {
		t.Errorf("got %+v, want a backlog of 52, the hint to check the token, and no secret", got)
	}
	must(t, os.WriteFile(token, []byte("\ufeffright\r\n"), 0o600))
	if got := s.drained(); got.Rejected != 1 || len(points) != 51 {
		t.Errorf("got %d points and %+v, want 51 points and 1 rejected", len(points), got)
	}
}

func (s *site) scrape() map[string]float64 {
	w := httptest.NewRecorder()
	s.values.ServeHTTP(w, nil)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(w.Body)
	must(s.t, err)
	all := map[string]float64{}
	for _, m := range families["mqtt_value"].GetMetric() {
		all[m.Label[0].GetValue()+" "+m.Label[1].GetValue()] = m.GetGauge().GetValue()
	}
	return all
}

func TestPublishFeedsPrometheus(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: a, topics: ['out/+'], prometheus: {}}\n"+
		"- {name: b, topics: ['in/{x}'], publish: {topic: 'out/{x}', payload: payload.t * 2}}")
	s.publish("in/\"\\\n", `{"t":1}`, `{}`, `{"t":2.25}`)
	s.until(func(x forward.Status) bool { return x.Forwarded == 2 })
	if got := s.scrape(); len(got) != 1 || got["out/\"\\\n value"] != 4.5 {
		t.Errorf("got %v, want one series, for the copy, with the value 4.5", got)
	}
	s.apply("[]")
	if got := s.scrape(); len(got) != 0 {
		t.Error("a sink that has stopped still has ", got)
	}
}

func TestSeriesAreLimited(t *testing.T) {
	t.Parallel()
	s := start(t, "- {name: a, topics: ['#'], prometheus: {}}")
	s.values.Memory = 48 << 20
	many := "[" + strings.Repeat("1,", leastSeries*3/4) + "1]"
	s.publish("a", many)
	s.publish("b", many)
	s.publish("a", "[2]")
	if got, all := s.drained(), s.scrape(); got.Drops["too_many_series"] != 1 || len(all) != leastSeries || all["a 0"] != 2 {
		t.Errorf("got %d series, a[0] = %v and %+v, want %d, 2 and one drop for too_many_series", len(all), all["a 0"], got, leastSeries)
	}
	s.values.mu.Lock()
	for _, samples := range s.values.topics {
		for field, x := range samples {
			if x.value == 1 {
				x.at = x.at.Add(-seriesLife - time.Second)
				samples[field] = x
			}
		}
	}
	s.values.mu.Unlock()
	if all := s.scrape(); len(all) != 1 {
		t.Errorf("%d series after an hour", len(all))
	}
}
