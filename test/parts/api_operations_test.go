package parts_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	trendspart "github.com/myelin-mqtt/myelin/internal/parts/trends"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func ids(p api.Page[api.Client]) (all []string) {
	for _, c := range p.Items {
		all = append(all, c.ClientID)
	}
	return all
}

// TestOperations does everything that there is, and holds each answer against the description.
func TestOperations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Connect("here/1 é", "a/#", "b", "c")
	for i := range 4 {
		if err := w.Connect(fmt.Sprint("away-", i), "q/"+fmt.Sprint(i)).Disconnect(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	apitest.Eventually(t, func() bool { return must[api.Stats](w, "stats", nil).Connected == 1 })
	for i := range 4 {
		must[api.Done](w, "publish", map[string]any{"topic": fmt.Sprint("q/", i), "payload": strings.Repeat("x", 10*(i+1)), "qos": 1})
	}

	// Clients: filtered, in order, page by page.
	for _, x := range []struct {
		told map[string]any
		want string
	}{
		{map[string]any{"state": "connected"}, "here/1 é"},
		{map[string]any{"state": "away", "sort": "bytes"}, "away-3 away-2 away-1 away-0"},
		{map[string]any{"match": "user-of-here"}, "here/1 é"},
		{map[string]any{"sort": "client_id", "match": "away"}, "away-0 away-1 away-2 away-3"},
		{map[string]any{"holds": 30, "sort": "client_id"}, "away-2 away-3"},
		{map[string]any{"away_for": "1h"}, ""},
		{map[string]any{"sort": "subscriptions", "limit": 1}, "here/1 é"},
	} {
		if got := strings.Join(ids(must[api.Page[api.Client]](w, "clients", x.told)), " "); got != x.want {
			t.Errorf("clients %v: %q, want %q", x.told, got, x.want)
		}
	}
	for _, order := range []string{"none", "client_id", "queued", "oldest", "newest", "inflight", "outbound"} {
		var all []string
		told := map[string]any{"limit": 2, "sort": order}
		for range 5 {
			p := must[api.Page[api.Client]](w, "clients", told)
			all = append(all, ids(p)...)
			told["cursor"] = p.Next
			if p.Next == "" {
				break
			}
		}
		slices.Sort(all)
		if got := strings.Join(all, ","); got != "away-0,away-1,away-2,away-3,here/1 é" {
			t.Errorf("by %s, in pages: %s", order, got)
		}
	}
	if d := must[api.ClientDetail](w, "client", map[string]any{"client_id": "here/1 é"}); d.User != "user-of-here/1 é" ||
		d.Subscriptions != 3 || d.Version != "5.0" {
		t.Errorf("got %+v, want the user \"user-of-here/1 é\", 3 subscriptions and version 5.0", d)
	}

	w.checkTraffic("here/1 é")
	w.checkAccess("here/1 é", "user-of-here/1 é")
	must[api.Page[api.Trouble]](w, "trouble", nil)

	// Subscriptions, in pages, too.
	for _, x := range []struct {
		told map[string]any
		want string
	}{
		{map[string]any{"client": "here/1 é"}, "a/# b c"},
		{map[string]any{"topic": "a/x/y"}, "a/#"},
		{map[string]any{"topic": "q/2"}, "q/2"},
		{map[string]any{}, "a/# b c q/0 q/1 q/2 q/3"},
	} {
		var all []string
		x.told["limit"] = 2
		for range 10 {
			p := must[api.Page[api.Subscription]](w, "subscriptions", x.told)
			for _, s := range p.Items {
				all = append(all, s.Filter)
			}
			x.told["cursor"] = p.Next
			if p.Next == "" {
				break
			}
		}
		slices.Sort(all)
		if got := strings.Join(all, " "); got != x.want {
			t.Errorf("subscriptions %v: %q, want %q", x.told, got, x.want)
		}
	}

	// Retained messages: text, bytes, and one that is too long to be shown.
	must[api.Done](w, "publish", map[string]any{"topic": "r/text", "payload": "21.5", "retain": true})
	must[api.Done](w, "publish", map[string]any{"topic": "r/bytes", "payload_base64": "/wA=", "retain": true, "expiry": 1000})
	must[api.Done](w, "publish", map[string]any{"topic": "r/long", "payload": strings.Repeat("x", 5000), "retain": true})
	r := must[api.Page[api.Retained]](w, "retained", map[string]any{"filter": "r/#"}).Items
	if len(r) != 3 || r[0].Base64 != "/wA=" || r[0].Expiry < 900 || r[1].Size != 5000 ||
		r[1].Payload != nil || r[2].Payload == nil || *r[2].Payload != "21.5" {
		t.Errorf("got %+v, want 3 messages: base64 /wA= with an expiry of at least 900, size 5000 with the payload omitted, and 21.5", r)
	}
	if p := must[api.Page[api.Retained]](w, "retained", map[string]any{"limit": 2}); len(p.Items) != 2 ||
		must[api.Page[api.Retained]](w, "retained", map[string]any{"cursor": p.Next}).Items[0].Topic != "r/text" {
		t.Errorf("got the first page %+v, want 2 items and a next page that starts with r/text", p)
	}
	for _, dry := range []bool{true, false} {
		if g := must[api.Removed](w, "clear-retained", map[string]any{"filter": "r/+", "dry_run": dry}); g.Count != 3 ||
			g.Bytes != 5006 || g.DryRun != dry {
			t.Errorf("clear-retained: got %+v, want 3 messages, 5006 bytes and DryRun %v", g, dry)
		}
		if n := w.Broker.Stats().Retained; n != map[bool]int{true: 3, false: 0}[dry] {
			t.Errorf("dry run %t: %d are left", dry, n)
		}
	}

	// Sessions end, but not those of who is connected.
	if _, err := call[api.Done](w, "end-session", map[string]any{"client_id": "here/1 é"}); apitest.Status(err) != http.StatusConflict {
		t.Errorf("of a connected client: %v", err)
	}
	must[api.Done](w, "subscribe", map[string]any{"client_id": "away-0", "filter": "new/#"})
	must[api.Done](w, "unsubscribe", map[string]any{"client_id": "away-0", "filter": "new/#"})
	checkWithdrawal(w, "away-0", "q/0")
	checkOutcomes(w, "away-0", "q/0")
	must[api.Done](w, "end-session", map[string]any{"client_id": "away-0"})
	if _, err := call[api.Removed](w, "purge", nil); apitest.Status(err) != http.StatusBadRequest {
		t.Errorf("purge of all: %v", err)
	}
	for _, dry := range []bool{true, false} {
		if g := must[api.Removed](w, "purge", map[string]any{"holds": 30, "dry_run": dry}); g.Count != 2 {
			t.Errorf("purge with dry_run=%v: got %+v, want a count of 2", dry, g)
		}
	}
	if n := w.Broker.Stats().Sessions; n != 2 {
		t.Errorf("%d sessions are left", n)
	}

	must[api.Done](w, "disconnect", map[string]any{"client_id": "here/1 é"})
	apitest.Eventually(t, func() bool {
		return len(must[api.Page[api.End]](w, "ends", map[string]any{"client": "here/1 é"}).Items) == 1
	})
	if l := must[api.Page[api.Listener]](w, "listeners", nil).Items; len(l) != 1 || l[0].URL != w.Broker.Addresses()[0] {
		t.Errorf("got listeners %+v, want only %s", l, w.Broker.Addresses()[0])
	}
	must[api.Page[api.Limit]](w, "limits", nil)
	if h := must[trendspart.History](w, "history", nil); h.Steps != 60 || len(h.Clients.Past) != 60 || h.Clients.Now != -1 {
		t.Errorf("got %+v, want 60 steps, 60 values in Clients.Past and -1 in Clients.Now", h)
	}
	if _, err := call[trendspart.History](w, "history", map[string]any{"back": "32d"}); apitest.Status(err) != http.StatusBadRequest {
		t.Errorf("history of 32 days: %v", err)
	}
	must[api.Page[api.Memory]](w, "memory", nil)
	must[api.Page[api.Setting]](w, "config", nil)
	must[api.State](w, "state", nil)
	must[api.Queues](w, "queues", map[string]any{"limit": 1, "sort": "messages"})
	must[diagnosis.TopicList](w, "topics", nil)
	must[api.Page[diagnosis.TopicField]](w, "topic-history", map[string]any{"filter": "a"})
	must[api.Page[diagnosis.TopicMessage]](w, "topic-messages", map[string]any{"topic": "a"})
	must[api.Page[api.Denied]](w, "denied", map[string]any{"user": "nobody"})
	must[diagnosis.PublisherList](w, "publishers", nil)
	must[diagnosis.Flows](w, "flows", nil)
	must[diagnose.Delivery](w, "why", map[string]any{"client": "nobody", "topic": "a"})
	w.Follow("tap", nil)
	w.Follow("trace", map[string]any{"topic": "#"})
	to := filepath.Join(t.TempDir(), "copy")
	must[api.Backup](w, "backup", map[string]any{"dir": to})
	if _, err := call[api.Backup](w, "backup", map[string]any{"dir": to}); apitest.Status(err) != http.StatusConflict {
		t.Errorf("backup again: %v", err)
	}
	must[api.BackupLink](w, "backup-link", nil)
	unheard := map[string]any{"topic": "nobody/listens", "response_topic": "nobody/answers"}
	if _, err := call[api.Response](w, "request", unheard); apitest.Status(err) != http.StatusConflict {
		t.Errorf("a request without a recipient: %v", err)
	}
	w.Tried(func(o api.Operation) bool {
		return !o.Is(api.Standalone) && !ofCluster(o) && o.Name != "leaf" && !ofIdentity(o) && !ofForwards(o) && !ofMessages(o) &&
			!strings.HasPrefix(o.Path, "/stored-forwards") && o.Name != "request" // test/serve has them
	})
}

// checkTraffic checks how fast a client publishes, in the list and over time.
func (w *world) checkTraffic(id string) {
	w.T.Helper()
	must[api.Traffic](w, "traffic", map[string]any{"client_id": id})
	c := w.ConnectWith(mqtt.Options{ClientID: "busy-" + id, NoReconnect: true}, "busy")
	for range 20 {
		if _, err := c.Publish(w.T.Context(), &packet.Message{Topic: "busy", Payload: []byte("x"), QoS: 1}); err != nil {
			w.T.Fatal(err)
		}
	}
	for _, order := range []string{"rate_in", "rate_out"} {
		apitest.Eventually(w.T, func() bool {
			first := must[api.Page[api.Client]](w, "clients", map[string]any{"sort": order, "limit": 1}).Items[0]
			return first.ClientID == "busy-"+id && first.RateIn != nil && *first.RateIn > 0 && *first.RateOut > 0
		})
	}
	if _, err := call[api.Traffic](w, "traffic", map[string]any{"client_id": "nobody"}); apitest.Status(err) != http.StatusNotFound {
		w.T.Errorf("traffic of nobody: %v", err)
	}
	must[api.Done](w, "end-session", map[string]any{"client_id": "busy-" + id, "disconnect": true})
	_, err := call[api.ClientDetail](w, "client", map[string]any{"client_id": "busy-" + id})
	if apitest.Status(err) != http.StatusNotFound {
		w.T.Errorf("the session is still there: %v", err)
	}
}

// checkAccess asks about users and rules. client is connected.
func (w *world) checkAccess(client, user string) {
	w.T.Helper()
	must[api.Authority](w, "authority", nil)
	must[api.Reloaded](w, "reload", nil)
	if r := must[api.AccessRules](w, "rules", nil); len(r.Items) != 1 {
		w.T.Errorf("%+v", r)
	}
	page := must[api.Page[api.AccessUser]](w, "users", map[string]any{"limit": 2})
	rest := must[api.Page[api.AccessUser]](w, "users", map[string]any{"limit": 2, "cursor": page.Next})
	if len(page.Items) != 2 || len(rest.Items) != 1 || rest.Items[0].Name != "eve" || rest.Next != "" {
		w.T.Errorf("%+v, then %+v", page, rest)
	}
	for name, want := range map[string]int{"ada": 1, "ad": 0} {
		if found := must[api.Page[api.AccessUser]](w, "users", map[string]any{"name": name}).Items; len(found) != want {
			w.T.Errorf("name %s: got %+v, want %d users", name, found, want)
		}
	}
	if found := must[api.Page[api.AccessUser]](w, "users", map[string]any{"match": "oper"}).Items; len(found) != 1 ||
		found[0].Name != "ada" {
		w.T.Errorf("with the role: %+v", found)
	}
	e := must[api.Explanation](w, "explain", map[string]any{"action": "subscribe", "topic": "$share/x/a/#", "client": client, "qos": 1})
	if e.Allowed || e.QoS != 1 || e.Rule != "a/#" || e.User != user || e.Address == "" {
		w.T.Errorf("as the client: %+v", e)
	}
	if e = must[api.Explanation](w, "explain", map[string]any{
		"action": "publish", "topic": "a", "client": client, "user": "eve",
	}); !e.Allowed || e.User != "eve" || e.Address != "" {
		w.T.Errorf("as another user: %+v", e)
	}
	for _, bad := range []map[string]any{
		{"action": "publish", "topic": "a/#"}, {"action": "subscribe", "topic": "a/#/b"}, {"action": "publish", "topic": "a", "qos": 3},
	} {
		if _, err := call[api.Explanation](w, "explain", bad); apitest.Status(err) != http.StatusBadRequest {
			w.T.Errorf("%v: %v", bad, err)
		}
	}
}

// TestBadRequests: each gets a problem with a status of its own, and nothing is done.
func TestBadRequests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, x := range []struct {
		name string
		told map[string]any
		want int
	}{
		{"clients", map[string]any{"limit": 0}, 400},
		{"clients", map[string]any{"limit": 1001}, 400},
		{"clients", map[string]any{"limit": "many"}, 400},
		{"clients", map[string]any{"sort": "age"}, 400},
		{"clients", map[string]any{"cursor": "?"}, 400},
		{"clients", map[string]any{"cursor": "?", "sort": "bytes"}, 400},
		{"clients", map[string]any{"away_for": "1 day"}, 400},
		{"client", map[string]any{"client_id": "nobody"}, 404},
		{"client", map[string]any{"client_id": ".."}, 404},
		{"client", map[string]any{"client_id": "../stats"}, 404},
		{"disconnect", map[string]any{"client_id": "nobody"}, 404},
		{"disconnect", map[string]any{"client_id": "nobody", "code": 4}, 400},
		{"end-session", map[string]any{"client_id": "nobody"}, 404},
		{"withdraw", map[string]any{"client_id": "nobody"}, 404},
		{"withdraw", map[string]any{"client_id": "nobody", "topic": "#/"}, 400},
		{"withdraw", map[string]any{"client_id": "nobody", "position": "0"}, 400},
		{"withdraw", map[string]any{"client_id": "nobody", "position": "1,,2"}, 400},
		{"withdraw", map[string]any{"client_id": "nobody", "through": -1}, 400},
		{"subscribe", map[string]any{"client_id": "unknown", "filter": "a"}, 404},
		{"subscribe", map[string]any{"client_id": "unknown", "filter": "a", "qos": 3}, 400},
		{"subscribe", map[string]any{"client_id": "unknown", "filter": "a/#/b", "create": true}, 400},
		{"subscribe", map[string]any{"client_id": "a\x00", "filter": "a", "create": true}, 400},
		{"unsubscribe", map[string]any{"client_id": "unknown", "filter": "a"}, 404},
		{"retained", map[string]any{"filter": "a/#/b"}, 400},
		{"clear-retained", nil, 400},
		{"clear-retained", map[string]any{"filter": "#/"}, 400},
		{"clear-retained", map[string]any{"filter": "#", "dry_run": ""}, 400},
		{"purge", map[string]any{"away_for": "1d", "dry_run": ""}, 400},
		{"publish", map[string]any{}, 400},
		{"publish", map[string]any{"topic": "a/#"}, 400},
		{"publish", map[string]any{"topic": "a", "qos": 3}, 400},
		{"publish", map[string]any{"topic": "a", "qos": "1"}, 400},
		{"publish", map[string]any{"topic": "a", "expiry": -1}, 400},
		{"publish", map[string]any{"topic": "a", "payload_base64": "?"}, 400},
		{"publish", map[string]any{"topic": "a", "payload": strings.Repeat("x", bodyLimit)}, 413},
		{"backup", map[string]any{"dir": "here"}, 400},
		{"queues", map[string]any{"limit": -1}, 400},
		{"topics", map[string]any{"filter": "a/#/b"}, 400},
		{"topics", map[string]any{"filter": "a", "below": "b"}, 400},
		{"topics", map[string]any{"payload": 1025}, 400},
		{"topics", map[string]any{"cursor": "?"}, 400},
		{"topic-history", nil, 400},
		{"topic-history", map[string]any{"filter": "$share/a/b"}, 400},
		{"topic-history", map[string]any{"filter": "a", "from": "now"}, 400},
		{"flows", map[string]any{"open": "clients"}, 400},
	} {
		if _, err := call[json.RawMessage](w, x.name, x.told); apitest.Status(err) != x.want {
			t.Errorf("%s %.60v: %v, want %d", x.name, x.told, err, x.want)
		}
	}
	if p := api.ProblemOf(&fs.PathError{Op: "mkdir", Path: "/backup", Err: syscall.EROFS}); p.Status != 422 {
		t.Errorf("a backup to where nobody may write: %+v", p)
	}
	for name, x := range map[string]struct {
		method, path, body string
		want               int
	}{
		"unknown parameter": {"GET", "/clients?limits=3", "", 400},
		"twice":             {"GET", "/clients?limit=3&limit=4", "", 400},
		"unknown field":     {"POST", "/publish", `{"topic":"a","payloads":"x"}`, 400},
		"field of the path": {"POST", "/clients/a/disconnect", `{"ID":"b"}`, 400},
		"no JSON":           {"POST", "/publish", `topic=a`, 400},
		"two values":        {"POST", "/publish", `{"topic":"a"} {}`, 400},
		"no such path":      {"GET", "/nothing", "", 404},
		"no such method":    {"PUT", "/clients", "", 405},
	} {
		r, err := http.NewRequestWithContext(t.Context(), x.method, "http://broker"+api.Prefix+x.path, strings.NewReader(x.body))
		if err != nil {
			t.Fatal(err)
		}
		a, err := w.HTTP.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		var p api.Problem
		if err := json.NewDecoder(a.Body).Decode(&p); err != nil || a.StatusCode != x.want ||
			p.Status != x.want || p.Detail == "" || a.Header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: %s %+v %v, want %d", name, a.Status, p, err, x.want)
		}
		a.Body.Close()
	}
}

// TestClientTraffic: what has come from a client and gone to it counts from the beginning of its connection, and is
// nothing when it is away.
func TestClientTraffic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Connect("other", "t/#")
	want := [4]uint64{2, 1, 7, 3} // t/1 comes back to it, and u goes nowhere
	for range 2 {
		c := w.Connect("busy", "t/1")
		for topic, payload := range map[string]string{"t/1": "abc", "u": "defg"} {
			if _, err := c.Publish(t.Context(), &mqtt.Message{Topic: topic, Payload: []byte(payload), QoS: 1}); err != nil {
				t.Fatal(err)
			}
		}
		d := must[api.ClientDetail](w, "client", map[string]any{"client_id": "busy"})
		if got := [4]uint64{d.PublishIn, d.PublishOut, d.PayloadIn, d.PayloadOut}; got != want {
			t.Errorf("in, out, bytes in, out: %v, want %v", got, want)
		}
		top := must[api.Page[api.Client]](w, "clients", map[string]any{"sort": "publish_in", "limit": 1}).Items
		if top[0].ClientID != "busy" {
			t.Errorf("%+v sends most", top)
		}
		if err := c.Disconnect(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	apitest.Eventually(t, func() bool { return must[api.Stats](w, "stats", nil).Connected == 1 })
	d := must[api.ClientDetail](w, "client", map[string]any{"client_id": "busy"})
	if d.PublishIn+d.PublishOut+d.PayloadIn+d.PayloadOut != 0 {
		t.Errorf("got %+v for the disconnected client, want its publish and payload counters at 0", d.Client)
	}
}

func TestAnUnchangedAnswerIsNotSentAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	tag := ""
	expect := func(want int) {
		t.Helper()
		r, _ := http.NewRequest(http.MethodGet, "http://broker"+api.Prefix+"/retained", nil)
		r.Header.Set("If-None-Match", tag)
		a, err := w.HTTP.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		a.Body.Close()
		tag = a.Header.Get("ETag")
		if a.StatusCode != want {
			t.Errorf("got %s, want %d", a.Status, want)
		}
	}
	expect(http.StatusOK)
	expect(http.StatusNotModified)
	if err := w.Broker.Publish(t.Context(), broker.Message{Topic: "t", Payload: []byte("x"), QoS: 1, Retain: true}); err != nil {
		t.Fatal(err)
	}
	expect(http.StatusOK)
}
