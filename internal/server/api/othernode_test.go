package api_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A watch builds the list of devices without a caller, and needs the reports of the other nodes.
func TestTheProgramAsksOtherNodesAsAReader(t *testing.T) {
	var serveNode func(context.Context, string, []byte, io.Writer) error
	s := withMetrics(t, api.Options{Hooks: api.Hooks{Nodes: &api.Nodes{
		Name:   "n1",
		Answer: func(f func(context.Context, string, []byte, io.Writer) error) { serveNode = f },
		Call: func(ctx context.Context, _ string, question []byte) io.ReadCloser {
			var answer bytes.Buffer
			if err := serveNode(ctx, "n1", question, &answer); err != nil {
				t.Error(err)
			}
			return io.NopCloser(&answer)
		},
	}}})
	report := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "7")
	})
	s.HandleForNodes("GET /report", api.Read, report)
	s.HandleForNodes("GET /secret", api.Admin, report)

	var got int
	if err := s.AskNode(t.Context(), "n2", "/report", time.Minute, &got); err != nil || got != 7 {
		t.Errorf("the report: got %d and %v, want 7", got, err)
	}
	if err := s.AskNode(t.Context(), "n2", "/secret", time.Minute, &got); api.ProblemOf(err).Status != http.StatusForbidden {
		t.Errorf("a route for administrators: got %v, want status 403", err)
	}
}
