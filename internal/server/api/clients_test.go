package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// checkTraffic checks how fast a client publishes, in the list and over time.
func (w *world) checkTraffic(id string) {
	w.t.Helper()
	must[Traffic](w, "traffic", map[string]any{"client_id": id})
	c := w.connectWith(mqtt.Options{ClientID: "busy-" + id, NoReconnect: true}, "busy")
	for range 20 {
		if _, err := c.Publish(w.t.Context(), &packet.Message{Topic: "busy", Payload: []byte("x"), QoS: 1}); err != nil {
			w.t.Fatal(err)
		}
	}
	for _, order := range []string{"rate_in", "rate_out"} {
		eventually(w.t, func() bool {
			first := must[Page[Client]](w, "clients", map[string]any{"sort": order, "limit": 1}).Items[0]
			return first.ClientID == "busy-"+id && first.RateIn != nil && *first.RateIn > 0 && *first.RateOut > 0
		})
	}
	if _, err := call[Traffic](w, "traffic", map[string]any{"client_id": "nobody"}); status(err) != http.StatusNotFound {
		w.t.Errorf("traffic of nobody: %v", err)
	}
	must[Done](w, "end-session", map[string]any{"client_id": "busy-" + id, "disconnect": true})
	if _, err := call[ClientDetail](w, "client", map[string]any{"client_id": "busy-" + id}); status(err) != http.StatusNotFound {
		w.t.Errorf("the session is still there: %v", err)
	}
}

// TestTraffic checks the rates between measurements, across a new connection, and the limits of what is remembered.
func TestTraffic(t *testing.T) {
	var l watchedClients
	begin := time.Unix(1e9, 0)
	measure := func(after time.Duration, since time.Time, in uint64, queued int) Traffic {
		return l.measure(&broker.SessionInfo{ClientID: "a", Since: since, PublishIn: in, PublishOut: 2 * in, Queued: queued},
			begin.Add(after))
	}
	if x := measure(0, begin, 100, 0); len(x.In) != 0 {
		t.Errorf("after the first measurement: %+v", x)
	}
	measure(time.Second, begin, 150, 1) // too early
	measure(10*time.Second, begin, 200, 2)
	x := measure(20*time.Second, begin.Add(11*time.Second), 30, 3)
	if !slices.Equal(x.In, []float64{10, 3}) || !slices.Equal(x.Out, []float64{20, 6}) || !slices.Equal(x.Queued, []int{2, 3}) ||
		!slices.Equal(x.Seconds, []float64{10, 20}) || !x.From.Equal(begin) {
		t.Errorf("%+v", x)
	}
	if x = measure(21*time.Second+trafficSpan, begin.Add(11*time.Second), 30, 0); len(x.In) != 1 ||
		!x.From.Equal(begin.Add(20*time.Second)) {
		t.Errorf("later: %+v", x)
	}
	for i := range maxTraffic + 5 {
		l.measure(&broker.SessionInfo{ClientID: fmt.Sprint(i)}, begin.Add(time.Hour+time.Duration(i)*time.Second))
	}
	if len(l.of) != maxTraffic || l.of["a"] != nil || l.of["4"] == nil == (l.of["3"] != nil) {
		t.Errorf("%d clients are remembered", len(l.of))
	}
}

// TestDots has clients whose identifiers mean directories in a path.
func TestDots(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{".", "..", "-", "a/../b", "%2E"} {
		w.connectWith(mqtt.Options{ClientID: id, NoReconnect: true})
		if x := must[ClientDetail](w, "client", map[string]any{"client_id": id}); x.ClientID != id || !x.Connected {
			t.Errorf("%s: %+v", id, x.Client)
		}
		must[Done](w, "disconnect", map[string]any{"client_id": id})
		eventually(t, func() bool { i, _ := w.b.Session(id); return !i.Connected })
	}
}

// TestLongNames has a client whose name would fill a list.
func TestLongNames(t *testing.T) {
	w := newWorld(t)
	id := strings.Repeat("ä", 30_000) + "x"
	w.connectWith(mqtt.Options{ClientID: id, NoReconnect: true})
	w.b.Disconnect(id, packet.AdministrativeAction)
	eventually(t, func() bool { return len(must[Page[End]](w, "ends", nil).Items) == 1 })
	if got := must[Page[End]](w, "ends", nil).Items[0].ClientID; got != id[:maxListed] {
		t.Errorf("the list has %d bytes: %.20s", len(got), got)
	}
	if got := shorten("x" + id); got != "x"+id[:maxListed-2] {
		t.Errorf("a text is cut within a character: %q", got[len(got)-4:])
	}
}

// TestTrouble checks which clients need attention, and in which order.
func TestTrouble(t *testing.T) {
	w := newWorld(t)
	w.connect("fine", "a")
	for range fewBreaks + 1 {
		w.connectWith(mqtt.Options{ClientID: "breaks", NoReconnect: true})
		must[Done](w, "disconnect", map[string]any{"client_id": "breaks"})
		eventually(t, func() bool { i, _ := w.b.Session("breaks"); return !i.Connected })
	}
	if err := w.connect("slow", "q").Disconnect(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { i, _ := w.b.Session("slow"); return !i.Connected })
	for range 12 {
		must[Done](w, "publish", map[string]any{"topic": "q", "payload": "x", "qos": 1})
	}
	all := must[Page[Trouble]](w, "trouble", nil).Items
	if len(all) != 2 || all[0].ClientID != "slow" || all[0].Kind != "lost" || all[0].Count != 2 ||
		all[0].Text != "q" || all[0].Reason != "queue full" ||
		all[1].ClientID != "breaks" || all[1].Kind != "unstable" || all[1].Count != fewBreaks+1 {
		t.Errorf("%+v", all)
	}
	if d := must[ClientDetail](w, "client", map[string]any{"client_id": "slow"}); len(d.Trouble) != 1 || d.Queued != 10 ||
		!slices.Contains(d.Limits, ClientLimit{"queue.max_messages", 10}) {
		t.Errorf("%+v", d)
	}
}

// someAccess answers with three users, and with the question.
func someAccess() *Access {
	return &Access{
		Rules: func() AccessRules {
			return AccessRules{
				Page: Page[AccessRule]{Items: []AccessRule{{Place: "r:1", Topics: []string{"a"}}}}, Authentication: []AccessCheck{},
			}
		},
		Users: func() []AccessUser {
			return []AccessUser{{Name: "ada", Roles: []string{"operator"}}, {Name: "bob"}, {Name: "eve", Password: true}}
		},
		Explain: func(q AccessQuestion) Explanation {
			return Explanation{
				Allowed: q.Publish, QoS: int(q.QoS), Rule: q.Topic, User: q.User, Address: q.Address, Before: []RuleMismatch{},
			}
		},
	}
}

// checkAccess asks about users and rules. client is connected.
func (w *world) checkAccess(client, user string) {
	w.t.Helper()
	if r := must[AccessRules](w, "rules", nil); len(r.Items) != 1 {
		w.t.Errorf("%+v", r)
	}
	page := must[Page[AccessUser]](w, "users", map[string]any{"limit": 2})
	rest := must[Page[AccessUser]](w, "users", map[string]any{"limit": 2, "cursor": page.Next})
	if len(page.Items) != 2 || len(rest.Items) != 1 || rest.Items[0].Name != "eve" || rest.Next != "" {
		w.t.Errorf("%+v, then %+v", page, rest)
	}
	for name, want := range map[string]int{"ada": 1, "ad": 0} {
		if found := must[Page[AccessUser]](w, "users", map[string]any{"name": name}).Items; len(found) != want {
			w.t.Errorf("name %s: got %+v, want %d users", name, found, want)
		}
	}
	if found := must[Page[AccessUser]](w, "users", map[string]any{"match": "oper"}).Items; len(found) != 1 || found[0].Name != "ada" {
		w.t.Errorf("with the role: %+v", found)
	}
	e := must[Explanation](w, "explain", map[string]any{"action": "subscribe", "topic": "$share/x/a/#", "client": client, "qos": 1})
	if e.Allowed || e.QoS != 1 || e.Rule != "a/#" || e.User != user || e.Address == "" {
		w.t.Errorf("as the client: %+v", e)
	}
	if e = must[Explanation](w, "explain", map[string]any{
		"action": "publish", "topic": "a", "client": client, "user": "eve",
	}); !e.Allowed || e.User != "eve" || e.Address != "" {
		w.t.Errorf("as another user: %+v", e)
	}
	for _, bad := range []map[string]any{
		{"action": "publish", "topic": "a/#"}, {"action": "subscribe", "topic": "a/#/b"}, {"action": "publish", "topic": "a", "qos": 3},
	} {
		if _, err := call[Explanation](w, "explain", bad); status(err) != http.StatusBadRequest {
			w.t.Errorf("%v: %v", bad, err)
		}
	}
}
