package otlp

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// TestParseParent has the cases that the standard names.
func TestParseParent(t *testing.T) {
	for text, want := range map[string]Parent{
		parent: {"4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7", true},
		"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00":       {"4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7", false},
		"01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-later": {"4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7", true},
	} {
		if got, ok := ParseParent(text); !ok || got != want {
			t.Errorf("ParseParent(%q) = %v, %v; want %v, true", text, got, ok, want)
		}
	}
	for _, text := range []string{
		"", "x", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7", parent + "-x", "ff" + parent[2:],
		"00-00000000000000000000000000000000-00f067aa0ba902b7-01", "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
		"00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01", "00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-01",
	} {
		if got, ok := ParseParent(text); ok {
			t.Errorf("%q is accepted: %v", text, got)
		}
	}
}

// TestExporter sends a span to a collector, which refuses the next one.
func TestExporter(t *testing.T) {
	got := make(chan map[string]any, 2)
	code := http.StatusOK
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var x map[string]any
		if err := json.Unmarshal(body, &x); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%v: %s %s", err, r.URL, body)
		}
		w.WriteHeader(code)
		got <- x
	}))
	defer s.Close()
	p, _ := ParseParent(parent)
	begin := time.Unix(1, 5)
	span := Span{
		Parent: p, ID: "0102030405060708", Name: "publish a", Kind: Server, Begin: begin,
		End: begin.Add(time.Second), Attributes: map[string]any{"n": 3},
	}
	lost := 0
	run := func() map[string]any {
		e := New(s.URL+"/", "v1")
		if !e.Add(span) {
			t.Fatal("an empty queue is full")
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // queued spans are still sent
		var wg sync.WaitGroup
		wg.Go(func() { e.Run(ctx, func(_ error, n int) { lost += n }) })
		wg.Wait()
		return <-got
	}
	x := run()
	first := func(from any, key string) map[string]any {
		list, _ := from.(map[string]any)[key].([]any)
		if len(list) == 0 {
			t.Fatalf("%s is empty in %v", key, x)
		}
		return list[0].(map[string]any)
	}
	sent := first(first(first(x, "resourceSpans"), "scopeSpans"), "spans")
	for key, want := range map[string]any{
		"traceId": p.Trace, "parentSpanId": p.Span, "spanId": span.ID, "name": "publish a", "kind": 2.0,
		"startTimeUnixNano": "1000000005", "endTimeUnixNano": "2000000005",
	} {
		if sent[key] != want {
			t.Errorf("%s is %v, want %v", key, sent[key], want)
		}
	}
	if a := first(sent, "attributes"); a["key"] != "n" || a["value"].(map[string]any)["intValue"] != "3" {
		t.Errorf("got the attribute %v, want n with the intValue 3", a)
	}
	if lost != 0 {
		t.Errorf("%d spans are lost", lost)
	}
	// All queued spans are sent at the end, in several batches.
	e := New(s.URL, "v1")
	for range maxBatch + 1 {
		e.Add(span)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	e.Run(ended, func(err error, _ int) { t.Error(err) })
	if len(got) != 2 {
		t.Errorf("%d batches were sent, want 2", len(got))
	}
	<-got
	<-got
	code = http.StatusServiceUnavailable
	run()
	if lost != 1 {
		t.Errorf("%d spans are lost, want 1", lost)
	}
}

// TestFullQueue checks that lost spans are counted.
func TestFullQueue(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	e := New(s.URL, "")
	for i := range maxQueued + 3 {
		if e.Add(Span{}) != (i < maxQueued) {
			t.Fatalf("Add of span %d returned %t, want %t", i, i >= maxQueued, i < maxQueued)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	lost := 0
	e.Run(ctx, func(_ error, n int) { lost += n })
	if lost != 3 {
		t.Errorf("%d spans are lost, want 3", lost)
	}
}
