package api

import (
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// TestStreamRests checks that an expensive answer is computed rarely, and that one delay does not freeze a cheap one.
func TestStreamRests(t *testing.T) {
	for _, c := range []struct{ slow, least, most int }{{1, 25, 31}, {100, 1, 2}} {
		synctest.Test(t, func(t *testing.T) {
			s := &Server{operations: http.NewServeMux()}
			calls := 0
			s.operations.HandleFunc("/", func(http.ResponseWriter, *http.Request) {
				calls++
				if calls <= c.slow {
					time.Sleep(2 * time.Second)
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			events, err := stream(ctx, s, &streamIn{Watch: "/stats"})
			if err != nil {
				t.Fatal(err)
			}
			if err := events.Write(io.Discard); err != nil || calls < c.least || calls > c.most {
				t.Errorf("with %d slow answers: %d calls in 30 s, %v, want %d to %d", c.slow, calls, err, c.least, c.most)
			}
		})
	}
}
