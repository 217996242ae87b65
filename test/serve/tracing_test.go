package serve

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestTracing sends a message with a traceparent, and expects spans for the broker and for the subscriber. Other
// messages have none.
func TestTracing(t *testing.T) {
	t.Parallel()
	type span struct{ TraceID, SpanID, ParentSpanID, Name string }
	spans := make(chan span, 10)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var x struct {
			ResourceSpans []struct{ ScopeSpans []struct{ Spans []span } }
		}
		if err := json.NewDecoder(r.Body).Decode(&x); err != nil {
			t.Error(err)
			return
		}
		for _, s := range x.ResourceSpans[0].ScopeSpans[0].Spans {
			spans <- s
		}
	}))
	defer collector.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	url, end := serveWith(t, ctx, "--tracing-url", collector.URL)
	c, err := dialPatiently(ctx, url, client.Options{NoReconnect: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got := make(chan struct{}, 2)
	if _, err := c.Subscribe(ctx, func(*client.Received) { got <- struct{}{} }, client.Filter("home/#", 1)); err != nil {
		t.Fatal(err)
	}
	const trace, parent = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	for _, user := range [][]packet.UserProperty{nil, {{Key: "traceparent", Value: "00-" + trace + "-" + parent + "-01"}}} {
		if _, err := c.Publish(ctx, &client.Message{Topic: "home/a", QoS: 1, User: user}); err != nil {
			t.Fatal(err)
		}
		<-got
	}
	if err := c.Disconnect(ctx); err != nil { // the PUBACK leaves first
		t.Fatal(err)
	}
	end() // spans that wait are sent
	if len(spans) != 2 {
		t.Fatalf("%d spans, want 2", len(spans))
	}
	first, second := <-spans, <-spans
	if first.Name != "publish home/a" {
		first, second = second, first
	}
	if first.TraceID != trace || first.ParentSpanID != parent || first.Name != "publish home/a" ||
		second.TraceID != trace || second.ParentSpanID != first.SpanID || second.Name != "deliver home/a" {
		t.Errorf("got spans %+v and %+v, want \"publish home/a\" under span %v and its child \"deliver home/a\", both in trace %v",
			first, second, parent, trace)
	}
}
