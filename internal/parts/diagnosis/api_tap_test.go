package diagnosis

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestTap watches clients: one that connects, one that is connected, and messages of a topic.
func TestTap(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Connect("old", "home/#")
	all := w.Follow("tap", map[string]any{"payloads": true, "fields": true})
	old := w.Follow("tap", map[string]any{"client": "old", "fields": true})
	some := w.Follow("tap", map[string]any{"topic": "home/+", "json": true})
	capt := w.Follow("tap", map[string]any{"pcapng": true, "payloads": true})
	sub := w.ConnectWith(mqtt.Options{ClientID: "new", Password: []byte("very-secret")})
	publish := func(topic, payload string) {
		t.Helper()
		if _, err := sub.Publish(t.Context(), &packet.Message{Topic: topic, Payload: []byte(payload), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	publish("garden/a", "first")
	publish("home/a", "second")
	all.Has(t, "new", "CONNECT", "new", "CONNACK", "garden/a", "first", "PUBACK", "home/a", "second")
	old.Has(t, "home/a", "******", "PUBACK")
	some.Has(t, `"PUBLISH"`, `"home/a"`, `"PUBACK"`, "\n")
	if text := all.String() + old.String() + some.String(); strings.Contains(text, "very-secret") {
		t.Errorf("a password is shown:\n%s", text)
	}
	if text := old.String(); strings.Contains(text, "second") || strings.Contains(text, "garden") || strings.Contains(text, "CONNECT") {
		t.Errorf("the packets of one client without payloads:\n%s", text)
	}
	for line := range strings.Lines(some.String()) {
		if !strings.HasSuffix(line, "\n") {
			break // its end is on the way
		}
		var x struct{ Type, Topic string }
		if err := json.Unmarshal([]byte(line), &x); err != nil || x.Topic == "garden/a" || x.Type == "CONNECT" {
			t.Errorf("%v: %s", err, line)
		}
	}

	// What Wireshark would read: each connection begins with its CONNECT.
	publish("garden/a", "third") // the frames before this one are complete
	capt.Has(t, "second", "second", "third")
	capt.Stop()
	var got []string
	d := wire.NewDecoder(wire.Options{Ports: wire.DefaultPorts(), Packet: func(p *wire.Packet) {
		got = append(got, p.Conversation.ID+" "+p.Type().String()+" "+p.Topic())
	}})
	r, err := capture.NewReader(strings.NewReader(capt.String()))
	if err != nil {
		t.Fatal(err)
	}
	for {
		f, err := r.Next()
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		d.Frame(f)
	}
	for _, want := range []string{"new CONNECT ", "new PUBLISH home/a", "old CONNECT ", "old PUBLISH home/a"} {
		if !slices.Contains(got, want) {
			t.Errorf("%s is missing in %q", want, got)
		}
	}
	if !strings.Contains(w.Log.String(), "msg=audit") || !strings.Contains(w.Log.String(), "operation=tap") {
		t.Errorf("the audit log does not name the tap:\n%s", w.Log)
	}
}

func TestTapHidesOwnClientsOnRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	all := w.Follow("tap", nil)
	devices := w.Follow("tap", map[string]any{"hide_probes": true})
	probe := probeid.New("abcdefgh2345", 1)
	w.Connect(probe, "#")
	w.Connect("lamp", "lamp/set")
	all.Has(t, probe, "lamp/set")
	devices.Has(t, "lamp/set")
	if strings.Contains(devices.String(), probe) {
		t.Errorf("got the packets of a probe:\n%s", devices)
	}
}

// TestTapLimits checks what is refused, and that a tap says when its period is over.
func TestTapLimits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, short := range []*apitest.Follower{
		w.Follow("tap", map[string]any{"period": "10ms"}), w.Follow("trace", map[string]any{"topic": "a", "period": "10ms"}),
	} {
		short.Has(t, "stopped after 10ms")
	}
	small := w.Follow("tap", map[string]any{"size": 1})
	chosen := w.Follow("tap", map[string]any{"filter": "type == SUBSCRIBE", "rate": 1}) // other packets do not count
	w.Connect("c", "a")
	small.Has(t, "CONNECT", "stopped after ")
	chosen.Has(t, "SUBSCRIBE")
	small.Stop()
	chosen.Stop()
	apitest.Eventually(t, func() bool { return w.part.taps.Load() == 0 }) // the server notices that a little later
	o := w.Find("tap")
	for _, values := range []map[string]any{
		{"topic": "a/#/b"}, {"address": "nowhere"}, {"period": "2h"}, {"size": 0}, {"filter": "type =="}, {"pcapng": true, "json": true},
	} {
		if err := w.Local.Copy(t.Context(), o, values, io.Discard); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", values, err)
		}
	}
	for range maxTaps {
		w.Follow("trace", map[string]any{"topic": "#"})
	}
	if err := w.Local.Copy(t.Context(), o, nil, io.Discard); apitest.Status(err) != http.StatusTooManyRequests {
		t.Errorf("one tap too many: %v", err)
	}
}

// TestMissingChoice refuses a trace without a topic, which would wait for nothing, and a question without a client.
func TestMissingChoice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, values := range map[string]map[string]any{"trace": {"period": "10ms"}, "why": {"topic": "a"}} {
		o := w.Find(name)
		if err := w.Local.Copy(t.Context(), o, values, io.Discard); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("%s with %v: got %v, want the status 400", name, values, err)
		}
	}
}

// TestTrace follows messages to two subscribers, of which one is away.
func TestTrace(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	away := w.Connect("away", "home/+")
	if err := away.Disconnect(t.Context()); err != nil {
		t.Fatal(err)
	}
	apitest.Eventually(t, func() bool { i, _ := w.Broker.Session("away"); return !i.Connected })
	w.Connect("sub", "home/#")
	pub := w.Connect("pub")
	text := w.Follow("trace", map[string]any{"topic": "home/#"})
	lines := w.Follow("trace", map[string]any{"topic": "home/#", "json": true, "limit": 2})
	for _, payload := range []string{"x", "y"} {
		if _, err := pub.Publish(t.Context(), &packet.Message{Topic: "home/a", Payload: []byte(payload), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	text.Has(t, "   1  published", "home/a by pub, QoS 1, 1 bytes", "   1  routed", "to away, sub")
	text.Has(t, "   2  published")
	text.Has(t, "   1  stored")
	text.Has(t, "   1  acknowledged", "to pub")
	text.Has(t, "   1  sent", "to sub, QoS 1", "   1  received", "by sub")
	w.Connect("away")
	text.Has(t, "   2  sent", "to away")
	apitest.Eventually(t, func() bool {
		var x struct {
			Message int
			Step    string
			After   float64
		}
		for line := range strings.Lines(lines.String()) {
			if json.Unmarshal([]byte(line), &x) == nil && x.Message == 1 && x.Step == "received" && x.After > 0 {
				return true
			}
		}
		return false
	})
	must[api.Done](w, "publish", map[string]any{"topic": "home/b", "payload": "z"})
	text.Has(t, "   3  published", "home/b by the broker")
}
