package standby

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// The network handles only one request at a time, so a long call would block other requests. Each call therefore runs
// in its own goroutine, and the caller fetches the answer in pieces.
const (
	maxCalls     = 1280 // above the number of commands that may wait for a device
	pieceSize    = 4 << 10
	maxPieces    = 64               // that wait for the caller
	abandonAfter = 90 * time.Second // without a request of the caller
	maxCallPause = 50 * time.Millisecond
)

// Handler answers a call from a node. It must return when ctx ends.
type Handler func(ctx context.Context, from string, question []byte, answer io.Writer) error

type callRequest struct {
	ID, From string
	Question []byte // only in the first request
	Cancel   bool
}

type callAnswer struct {
	Data []byte
	Done bool
}

// calls are the calls that this node is answering.
type calls struct {
	running sync.WaitGroup

	mu      sync.Mutex
	handler Handler
	open    map[string]*call
}

type call struct {
	ctx       context.Context
	cancel    context.CancelFunc
	abandoned *time.Timer
	pieces    chan []byte
	err       error // valid when pieces is closed
}

// Answer sets the handler for calls of other nodes.
func (g *Group) Answer(h Handler) {
	g.calls.mu.Lock()
	defer g.calls.mu.Unlock()
	g.calls.handler = h
}

// Call delivers question to a node's Handler at most once, and returns a reader that streams the answer. The caller
// must close the reader.
func (g *Group) Call(ctx context.Context, node string, question []byte) io.ReadCloser {
	return &caller{g: g, ctx: ctx, node: node, next: callRequest{ID: rand.Text(), From: g.net.Name(), Question: question}}
}

type caller struct {
	g    *Group
	ctx  context.Context
	node string
	next callRequest
	got  callAnswer
	err  error
}

func (c *caller) Read(p []byte) (int, error) {
	for wait := time.Duration(0); len(c.got.Data) == 0; wait = min(2*wait+time.Millisecond, maxCallPause) {
		switch {
		case c.got.Done:
			return 0, io.EOF
		case c.err != nil:
			return 0, c.err
		case clock.Sleep(c.ctx, wait) != nil:
			return 0, c.ctx.Err()
		}
		c.err = c.g.ask(c.ctx, c.node, kindCall, c.next, &c.got)
		c.next.Question = nil
	}
	n := copy(p, c.got.Data)
	c.got.Data = c.got.Data[n:]
	return n, nil
}

func (c *caller) Close() error {
	if c.got.Done {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), pollPeriod)
	defer cancel()
	return request(ctx, c.g.net, c.node, kindCall, callRequest{ID: c.next.ID, Cancel: true}, new(callAnswer))
}

func (cs *calls) serve(r callRequest) (a callAnswer, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.open[r.ID]
	switch {
	case c == nil && r.Question == nil:
		return a, errors.New("the node has abandoned the request")
	case c == nil:
		return a, cs.begin(r)
	case r.Cancel:
		c.cancel()
		return a, nil
	}
	c.abandoned.Reset(abandonAfter)
	for len(a.Data) < maxPieces*pieceSize {
		select {
		case piece, more := <-c.pieces:
			a.Data = append(a.Data, piece...)
			a.Done = !more
			if a.Done {
				c.cancel()
				return a, c.err
			}
		default:
			return a, nil
		}
	}
	return a, nil
}

// begin starts a call; mu is held.
func (cs *calls) begin(r callRequest) error {
	handler := cs.handler
	switch {
	case handler == nil:
		return errors.New("the node is starting or stopping")
	case len(cs.open) >= maxCalls:
		return fmt.Errorf("the node has reached its limit of %d concurrent requests", maxCalls)
	}
	c := &call{pieces: make(chan []byte, maxPieces)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.abandoned = time.AfterFunc(abandonAfter, c.cancel)
	cs.open[r.ID] = c
	cs.running.Go(func() {
		c.err = errors.Join(handler(c.ctx, r.From, r.Question, c), c.ctx.Err())
		close(c.pieces)
		<-c.ctx.Done()
		cs.mu.Lock()
		defer cs.mu.Unlock()
		c.abandoned.Stop()
		delete(cs.open, r.ID)
	})
	return nil
}

func (cs *calls) close() {
	cs.mu.Lock()
	cs.handler = nil
	for _, c := range cs.open {
		c.cancel()
	}
	cs.mu.Unlock()
	cs.running.Wait()
}

func (c *call) Write(p []byte) (n int, err error) {
	for piece := range slices.Chunk(p, pieceSize) {
		select {
		case c.pieces <- slices.Clone(piece):
			n += len(piece)
		case <-c.ctx.Done():
			return n, c.ctx.Err()
		}
	}
	return n, nil
}
