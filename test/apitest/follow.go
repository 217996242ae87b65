package apitest

import (
	"bytes"
	"context"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
)

// Follower reads a stream of the API while it grows.
type Follower struct {
	// Stop ends the request, and waits for its end.
	Stop func()

	mu   sync.Mutex
	text bytes.Buffer
}

// Follow begins an operation that answers with a stream. It returns once the broker has begun to answer.
func (w *World) Follow(name string, values map[string]any) *Follower {
	w.T.Helper()
	o := w.Find(name)
	begun := make(chan struct{})
	ended := make(chan struct{})
	w.Done[name] = true
	begin := sync.OnceFunc(func() { close(begun) })
	ctx, cancel := context.WithCancel(httptrace.WithClientTrace(w.T.Context(), &httptrace.ClientTrace{GotFirstResponseByte: begin}))
	f := &Follower{Stop: func() {
		cancel()
		<-ended
	}}
	w.T.Cleanup(f.Stop)
	go func() {
		defer close(ended)
		defer begin()
		if err := w.Local.Copy(ctx, o, values, f); err != nil && ctx.Err() == nil {
			w.T.Errorf("%s %v: %v", name, values, err)
		}
	}()
	<-begun
	return f
}

// Write adds a piece of the stream.
func (f *Follower) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.text.Write(p)
}

// String returns what has arrived.
func (f *Follower) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.text.String()
}

// Has waits until the stream contains all texts, in this order.
func (f *Follower) Has(t *testing.T, texts ...string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Log(f)
		}
	}()
	Eventually(t, func() bool {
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
