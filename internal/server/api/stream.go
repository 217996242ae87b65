package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

type streamIn struct {
	Watch string `query:"watch" use:"argreq" doc:"Paths of GET operations below /api/v1 with their parameters, separated by spaces, such as /stats /monitor/events?limit=10. At most 100."`
}

// Limits of a stream.
const (
	maxWatched       = 100              // paths of one stream
	streamStep       = time.Second      // between two polls of an answer
	streamPerSec     = 64 << 10         // bytes per second for one answer; a longer answer is sent less often
	streamCostFactor = 30               // an answer is recomputed only after this multiple of the time that it took
	streamPause      = 15 * time.Second // between the empty comments that keep an idle stream open in proxies
	streamLife       = 15 * time.Minute // then the client asks again, and shows that its token is still valid
)

// eventStream is the content type of server-sent events.
const eventStream = "text/event-stream"

// watched is an operation that an event stream polls. The stream sends the operation's result whenever that result
// changes.
type watched struct {
	path string
	last []byte
	next time.Time
	took time.Duration // to compute the last answer
}

// stream sends the results of the requested GET operations as server-sent events. Each result is sent immediately, and
// again whenever it changes.
func stream(ctx context.Context, s *Server, in *streamIn) (Stream, error) {
	paths := strings.Fields(in.Watch)
	if len(paths) == 0 || len(paths) > maxWatched {
		return Stream{}, BadRequest(fmt.Sprintf("watch: expected 1 to %d paths", maxWatched), "separate them with spaces")
	}
	var all []*watched
	for _, path := range paths {
		if !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "/stream") {
			return Stream{}, BadRequest(fmt.Sprintf("watch: %.100q is not the path of an operation", path),
				"write it as in openapi.json, such as /stats")
		}
		all = append(all, &watched{path: path})
	}
	return Stream{Type: eventStream, Live: true, Write: func(w io.Writer) error {
		// The client learns at once that no proxy holds the stream back, however long the first answers take.
		if _, err := io.WriteString(w, ":\n\n"); err != nil {
			return nil // the client is gone
		}
		tick := time.NewTicker(streamStep)
		defer tick.Stop()
		begin := time.Now()
		quiet := begin
		for now := begin; now.Sub(begin) < streamLife; now = time.Now() {
			var out bytes.Buffer
			for _, x := range all {
				if now.Before(x.next) {
					continue
				}
				begun := time.Now()
				answer := s.answer(ctx, x.path)
				took := time.Since(begun)
				if !bytes.Equal(answer, x.last) {
					x.last = answer
					fmt.Fprintf(&out, "event: answer\ndata: %s\n\n", answer)
				}
				// One slow answer may be due to a busy machine, and must not freeze the page.
				x.next = now.Add(max(min(took, x.took)*streamCostFactor, time.Duration(len(x.last)/streamPerSec)*time.Second))
				x.took = took
			}
			if out.Len() == 0 && now.Sub(quiet) >= streamPause {
				out.WriteString(":\n\n")
			}
			if out.Len() > 0 {
				quiet = now
				if _, err := w.Write(out.Bytes()); err != nil {
					return nil // the client is gone
				}
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return nil
			}
		}
		return nil
	}}, nil
}

// answered is the data of an event.
type answered struct {
	Path   string          `json:"path"` // as the stream was asked for it
	Status int             `json:"status"`
	Body   json.RawMessage `json:"body"`
}

// answer runs a GET operation as the caller of the stream, and returns the data of its event.
func (s *Server) answer(ctx context.Context, path string) []byte {
	a := answered{Path: path, Status: http.StatusBadRequest}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, Prefix+path, http.NoBody)
	if err == nil {
		got := captured{header: http.Header{}, status: http.StatusOK}
		s.operations.ServeHTTP(&got, r)
		a.Status = got.status
		a.Body = bytes.TrimSpace(got.body.Bytes())
	} else {
		a.Body, _ = json.Marshal(BadRequest(err.Error(), "")) // texts and a number
	}
	text, err := json.Marshal(a)
	if err != nil { // the answer is not JSON, as with an export
		text, _ = json.Marshal(answered{path, http.StatusBadRequest, json.RawMessage(`{"detail":"this answer is not JSON"}`)})
	}
	return text
}

// captured is the answer to a request that the server makes itself.
type captured struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (c *captured) Header() http.Header { return c.header }

func (c *captured) WriteHeader(status int) { c.status = status }

func (c *captured) Write(p []byte) (int, error) { return c.body.Write(p) }
