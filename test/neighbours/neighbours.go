// Package neighbours makes a server slow, busy or briefly away. Its tests try everything that Myelin waits for with
// each of these neighbours, in virtual time. Start with All.
package neighbours

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

// Neighbour describes how a server behaves. The zero value is a good server.
type Neighbour struct {
	Name string
	Away time.Duration // after each call of Front.Disturb
	// Limit is the HTTP status for requests beyond a burst of five and then one in two seconds. Other protocols hang
	// up.
	Limit int
	Delay time.Duration // of each answer
	Rate  int           // in bytes a second
	Idle  time.Duration // a connection that was idle for so long closes just as a request arrives
}

// All returns the neighbours that everything must get along with.
func All() []Neighbour {
	return []Neighbour{
		{Name: "away", Away: 2 * time.Second},
		{Name: "limited", Limit: http.StatusTooManyRequests},
		{Name: "slow", Delay: time.Second},
		{Name: "narrow", Rate: 2500},
		{Name: "closing", Idle: 2 * time.Second},
	}
}

const (
	burst    = 5
	period   = 2 * time.Second // of the rate limit
	segment  = 1250            // bytes
	buffered = 48              // segments, in each direction
)

// Front stands before a server, and behaves as its Neighbour says.
type Front struct {
	Neighbour
	Server func(ctx context.Context, network, address string) (net.Conn, error)
	// Marker is a text that each request contains, for the rate limit of a protocol other than HTTP.
	Marker string

	mu        sync.Mutex
	awayUntil time.Time
	refilled  time.Time // when the rate limit allows a whole burst again
	open      map[net.Conn]bool
	refused   int
}

// Disturb begins the absence, if the neighbour has one.
func (f *Front) Disturb() {
	if f.Away > 0 {
		f.Cut(f.Away)
	}
}

// Cut ends all connections, and refuses new ones for a while.
func (f *Front) Cut(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awayUntil = time.Now().Add(d)
	for c := range f.open {
		c.Close()
	}
	f.open = nil
}

// Refused returns the number of connections and requests that were turned away.
func (f *Front) Refused() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refused
}

// takeTurn reports whether the rate limit admits a request.
func (f *Front) takeTurn() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	debt := max(time.Until(f.refilled), 0) + period
	if f.Limit != 0 && debt > burst*period {
		f.refused++
		return false
	}
	f.refilled = time.Now().Add(debt)
	return true
}

// Limited applies the rate limit to an HTTP server.
func (f *Front) Limited(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if f.takeTurn() {
			serve(w, r)
		} else {
			w.WriteHeader(f.Limit)
		}
	}
}

// Dial connects to the server through a pipe.
func (f *Front) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	client, near := net.Pipe()
	if err := f.Relay(ctx, near); err != nil {
		return nil, err
	}
	return client, nil
}

// Relay connects a client to the server, and passes their bytes on in the background.
func (f *Front) Relay(ctx context.Context, near net.Conn) error {
	far, err := f.Server(ctx, "tcp", "")
	if err != nil {
		near.Close()
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.awayUntil) {
		f.refused++
		near.Close()
		far.Close()
		return errors.New("connection refused")
	}
	if f.open == nil {
		f.open = map[net.Conn]bool{}
	}
	f.open[near] = true
	f.open[far] = true
	active := time.Now()
	go f.carry(near, far, 0, func(b []byte) int {
		if f.Idle > 0 && time.Since(active) > f.Idle {
			return 0
		}
		active = time.Now()
		return f.withinLimit(b)
	})
	go f.carry(far, near, f.Delay, func(b []byte) int { return len(b) })
	return nil
}

// withinLimit returns how many bytes of b come before the first request that the rate limit refuses.
func (f *Front) withinLimit(b []byte) int {
	for at := 0; f.Marker != ""; at += len(f.Marker) {
		next := bytes.Index(b[at:], []byte(f.Marker))
		if next < 0 {
			break
		}
		at += next
		if !f.takeTurn() {
			return at
		}
	}
	return len(b)
}

// carry passes on one direction. The connection ends if admit accepts fewer bytes than it is given.
func (f *Front) carry(from, to net.Conn, delay time.Duration, admit func([]byte) int) {
	type piece struct {
		bytes []byte
		due   time.Time
	}
	pieces := make(chan piece, buffered)
	go func() {
		defer close(pieces)
		for {
			b := make([]byte, segment)
			n, err := from.Read(b)
			if err != nil {
				return
			}
			admitted := admit(b[:n])
			pieces <- piece{b[:admitted], time.Now().Add(delay)}
			if admitted < n {
				return
			}
		}
	}()
	for p := range pieces {
		time.Sleep(time.Until(p.due))
		if f.Rate > 0 {
			time.Sleep(time.Duration(len(p.bytes)) * time.Second / time.Duration(f.Rate))
		}
		if _, err := to.Write(p.bytes); err != nil {
			from.Close()
		}
	}
	time.Sleep(time.Millisecond) // for the last answers
	to.Close()
}
