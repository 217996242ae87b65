package main

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// owners checks that the connections of one client identifier have owned its session one after the other.
//
// An operation takes effect between its request and its acknowledgement. So a connection became the owner before its
// CONNACK arrived, and was the owner at some time after it began its last acknowledged operation. If A's CONNACK
// arrived before B began that operation, A was the earlier owner. The history is linearizable unless two connections
// are each earlier than the other. This is the test of Gibbons and Korach for a register whose writes are unique.
type owners struct {
	mu      sync.Mutex
	tenures []*tenure
}

// tenure is a connection that was accepted.
type tenure struct {
	node      string
	accepted  time.Time // when the CONNACK had arrived
	lastBegun time.Time // when the last acknowledged operation began, which may be the CONNECT
}

// connected records an acknowledged CONNECT.
func (o *owners) connected(node string, begun, accepted time.Time) *tenure {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := &tenure{node: node, accepted: accepted, lastBegun: begun}
	o.tenures = append(o.tenures, t)
	return t
}

// acted records an acknowledged operation of a connection.
func (o *owners) acted(t *tenure, begun time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	t.lastBegun = begun
}

func (o *owners) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.tenures)
}

func (o *owners) check() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	slices.SortFunc(o.tenures, func(a, b *tenure) int { return a.accepted.Compare(b.accepted) })
	for i, a := range o.tenures {
		for _, b := range o.tenures[i+1:] {
			if !b.accepted.Before(a.lastBegun) {
				break
			}
			if a.accepted.Before(b.lastBegun) {
				return fmt.Errorf("a session had two owners: %s accepted a connection at %s, and %s served an earlier one %v later",
					b.node, b.accepted.Format(time.StampMilli), a.node, a.lastBegun.Sub(b.accepted))
			}
		}
	}
	return nil
}
