package api

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"
)

// TestConnLimiter: who comes when all places are taken gets that of the connection which has asked for nothing for the
// longest time.
func TestConnLimiter(t *testing.T) {
	x := newConnLimiter(3)
	there := map[string]net.Conn{}
	peer := map[string]net.Conn{}
	for _, step := range []struct {
		name  string
		state http.ConnState
		gone  string // whose connection is closed by this; "": nobody's
	}{
		{"a", http.StateNew, ""},
		{"b", http.StateNew, ""},
		{"c", http.StateNew, ""},
		{"a", http.StateActive, ""},
		{"a", http.StateIdle, ""}, // so that b has waited longest
		{"d", http.StateNew, "b"},
		{"b", http.StateActive, ""}, // too late
		{"b", http.StateClosed, ""},
		{"a", http.StateActive, ""},
		{"c", http.StateActive, ""},
		{"d", http.StateActive, ""},
		{"e", http.StateNew, "e"},
		{"e", http.StateClosed, ""},
		{"d", http.StateClosed, ""},
		{"f", http.StateNew, ""},
	} {
		if there[step.name] == nil {
			there[step.name], peer[step.name] = net.Pipe()
		}
		x.follow(there[step.name], step.state)
		for name, p := range peer {
			_ = p.SetReadDeadline(time.Unix(1, 0))
			_, err := p.Read(make([]byte, 1))
			if want := name == step.gone; want != errors.Is(err, io.EOF) || (!want && !errors.Is(err, os.ErrDeadlineExceeded)) {
				t.Errorf("%s, %v: the connection %s: %v", step.name, step.state, name, err)
			}
		}
		if step.gone != "" {
			delete(peer, step.gone)
		}
	}
}
