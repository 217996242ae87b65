package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
)

// follower reads a stream of the API while it grows.
type follower struct {
	mu   sync.Mutex
	text bytes.Buffer
	stop func()
}

func (f *follower) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.text.String()
}

// follow begins an operation that answers with a stream. It returns once the broker has begun to answer.
func (w *world) follow(name string, values map[string]any) *follower {
	w.t.Helper()
	o, _ := Find(name)
	w.done[name] = true
	ctx, cancel := context.WithCancel(w.t.Context())
	body, err := w.local.ask(ctx, o, values)
	if err != nil {
		cancel()
		w.t.Fatal(err)
	}
	f := &follower{}
	var run sync.WaitGroup
	run.Go(func() {
		for r := bufio.NewReader(body); ; {
			b := make([]byte, 4096)
			n, err := r.Read(b)
			f.mu.Lock()
			f.text.Write(b[:n])
			f.mu.Unlock()
			if err != nil {
				return
			}
		}
	})
	f.stop = sync.OnceFunc(func() {
		cancel()
		_ = body.Close()
		run.Wait()
	})
	w.t.Cleanup(f.stop)
	return f
}

// has waits until the stream contains all texts, in this order.
func (f *follower) has(t *testing.T, texts ...string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Log(f)
		}
	}()
	eventually(t, func() bool {
		text := f.String()
		for _, x := range texts {
			at := strings.Index(text, x)
			if at < 0 {
				return false
			}
			text = text[at+len(x):]
		}
		return true
	})
}

// TestTap watches clients: one that connects, one that is connected, and messages of a topic.
func TestTap(t *testing.T) {
	w := newWorld(t)
	w.connect("old", "home/#")
	all := w.follow("tap", map[string]any{"payloads": true, "fields": true})
	old := w.follow("tap", map[string]any{"client": "old", "fields": true})
	some := w.follow("tap", map[string]any{"topic": "home/+", "json": true})
	capt := w.follow("tap", map[string]any{"pcapng": true, "payloads": true})
	sub := w.connectWith(mqtt.Options{ClientID: "new", Password: []byte("very-secret")})
	publish := func(topic, payload string) {
		t.Helper()
		if _, err := sub.Publish(t.Context(), &packet.Message{Topic: topic, Payload: []byte(payload), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	publish("garden/a", "first")
	publish("home/a", "second")
	all.has(t, "new", "CONNECT", "new", "CONNACK", "garden/a", "first", "PUBACK", "home/a", "second")
	old.has(t, "home/a", "******", "PUBACK")
	some.has(t, `"PUBLISH"`, `"home/a"`, `"PUBACK"`, "\n")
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
	capt.has(t, "second", "second", "third")
	capt.stop()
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
	if !strings.Contains(w.log.String(), "msg=audit") || !strings.Contains(w.log.String(), "operation=tap") {
		t.Errorf("the audit log does not name the tap:\n%s", w.log)
	}
}

// TestTapLimits checks what is refused, and that a tap says when its period is over.
func TestTapLimits(t *testing.T) {
	w := newWorld(t)
	for _, short := range []*follower{
		w.follow("tap", map[string]any{"period": "10ms"}), w.follow("trace", map[string]any{"topic": "a", "period": "10ms"}),
	} {
		short.has(t, "ended after 10ms")
	}
	small := w.follow("tap", map[string]any{"size": 1})
	chosen := w.follow("tap", map[string]any{"filter": "type == SUBSCRIBE", "rate": 1}) // other packets do not count
	w.connect("c", "a")
	small.has(t, "CONNECT", "ended after ")
	chosen.has(t, "SUBSCRIBE")
	small.stop()
	chosen.stop()
	eventually(t, func() bool { return w.server.taps.Load() == 0 }) // the server notices that a little later
	o, _ := Find("tap")
	for _, values := range []map[string]any{
		{"topic": "a/#/b"}, {"address": "nowhere"}, {"period": "2h"}, {"size": 0}, {"filter": "type =="}, {"pcapng": true, "json": true},
	} {
		if err := w.local.Copy(t.Context(), o, values, io.Discard); status(err) != http.StatusBadRequest {
			t.Errorf("%v: %v", values, err)
		}
	}
	for range maxTaps {
		w.follow("trace", map[string]any{"topic": "#"})
	}
	if err := w.local.Copy(t.Context(), o, nil, io.Discard); status(err) != http.StatusTooManyRequests {
		t.Errorf("one tap too many: %v", err)
	}
}

// TestMissingChoice refuses a trace without a topic, which would wait for nothing, and a question without a client.
func TestMissingChoice(t *testing.T) {
	w := newWorld(t)
	for name, values := range map[string]map[string]any{"trace": {"period": "10ms"}, "why": {"topic": "a"}} {
		o, _ := Find(name)
		if err := w.local.Copy(t.Context(), o, values, io.Discard); status(err) != http.StatusBadRequest {
			t.Errorf("%s with %v: got %v, want the status 400", name, values, err)
		}
	}
}

// TestTrace follows messages to two subscribers, of which one is away.
func TestTrace(t *testing.T) {
	w := newWorld(t)
	away := w.connect("away", "home/+")
	if err := away.Disconnect(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { i, _ := w.b.Session("away"); return !i.Connected })
	w.connect("sub", "home/#")
	pub := w.connect("pub")
	text := w.follow("trace", map[string]any{"topic": "home/#"})
	lines := w.follow("trace", map[string]any{"topic": "home/#", "json": true, "limit": 2})
	for _, payload := range []string{"x", "y"} {
		if _, err := pub.Publish(t.Context(), &packet.Message{Topic: "home/a", Payload: []byte(payload), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	text.has(t, "   1  published", "home/a by pub, QoS 1, 1 bytes", "   1  routed", "to away, sub")
	text.has(t, "   2  published")
	text.has(t, "   1  stored")
	text.has(t, "   1  acknowledged", "to pub")
	text.has(t, "   1  sent", "to sub, QoS 1", "   1  received", "by sub")
	w.connect("away")
	text.has(t, "   2  sent", "to away")
	eventually(t, func() bool {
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
	must[Done](w, "publish", map[string]any{"topic": "home/b", "payload": "z"})
	text.has(t, "   3  published", "home/b by the broker")
}
