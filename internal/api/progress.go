package api

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"
)

// An operation that takes long can show its answer while it grows. A client that accepts jsonLines gets a line whenever
// it has changed. The last line is the answer.
const (
	jsonLines    = "application/jsonl"
	progressStep = 100 * time.Millisecond // between two looks at the answer
)

// answerLines writes an answer in lines.
type answerLines struct {
	to   io.Writer
	head http.Header
	sent []byte // the last line; nil: none was sent
}

type linesKey struct{}

// withLines returns the context for an operation, which showProgress uses.
func withLines(w http.ResponseWriter, r *http.Request) (context.Context, *answerLines) {
	l := &answerLines{to: &deadlineWriter{w, http.NewResponseController(w), true}, head: w.Header()}
	if !strings.Contains(r.Header.Get("Accept"), jsonLines) {
		return r.Context(), l
	}
	return context.WithValue(r.Context(), linesKey{}, l), l
}

// send sends a line, unless it is the same as the last one.
func (l *answerLines) send(x any) {
	var line bytes.Buffer
	e := json.NewEncoder(&line)
	e.SetEscapeHTML(false)
	if e.Encode(x) != nil || bytes.Equal(line.Bytes(), l.sent) {
		return
	}
	if l.sent == nil {
		l.head.Set("Content-Type", jsonLines)
	}
	l.sent = line.Bytes()
	_, _ = l.to.Write(l.sent) // fails only if the client is gone
}

// showProgress sends what look returns to a client that wants to see it, until the returned function is called. look
// returns nil if there is nothing to see yet.
func showProgress(ctx context.Context, look func() any) (stop func()) {
	l, ok := ctx.Value(linesKey{}).(*answerLines)
	if !ok {
		return func() {}
	}
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		t := time.NewTicker(progressStep)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				if x := look(); x != nil {
					l.send(x)
				}
			case <-end:
				return
			}
		}
	}()
	return func() { close(end); <-ended }
}
