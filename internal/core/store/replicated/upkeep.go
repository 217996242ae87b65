package replicated

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// keepLogFor is how many milliseconds the log is kept for a silent node. After that, it needs a copy of the state.
const keepLogFor = 30_000

// watchClients ends handovers that take too long. It also disconnects the clients of a node that is cut off, so that
// they find another one.
func (e *Engine) watchClients() {
	cutOff := false
	for range clock.Ticks(e.life.Done(), 50*time.Millisecond) {
		for _, c := range e.overdueHandovers() {
			c.propose(claimByForce)
		}
		switch err := e.Available(); {
		case err == errNoMajority && !cutOff:
			cutOff = true
			e.o.Logger.Error("this node cannot reach a majority of the cluster, and disconnects its clients")
			e.cutOffClients()
		case err == nil && cutOff:
			cutOff = false
			e.o.Logger.Info("this node reaches a majority of the cluster again")
		}
	}
}

func (e *Engine) cutOffClients() {
	var all []*handle
	e.mu.Lock()
	for _, s := range e.state.Load().byEpoch {
		if s.handle != nil {
			all = append(all, s.handle)
		}
	}
	e.mu.Unlock()
	for _, h := range all {
		h.cutOff.Store(true)
		h.sink.Evict()
	}
}

// tidy looks after the disk: the leader truncates the log, and each node keeps the time and closes forgotten copies.
func (e *Engine) tidy() {
	var truncated uint64
	for range clock.Ticks(e.life.Done(), 5*time.Second) {
		e.keepTime()
		if err := e.copies.closeIdle(copyTimeout); err != nil {
			e.stop(err)
		}
		if e.Available() != nil || !e.net.Leads() {
			continue
		}
		majority := e.net.Majority()
		e.mu.Lock()
		position := e.state.Load().dispensable(majority)
		e.mu.Unlock()
		if position <= truncated {
			continue
		}
		ctx, cancel := context.WithTimeout(e.life, callTime)
		if err := e.net.Truncate(ctx, position); err == nil {
			truncated = position
		} else if e.life.Err() == nil {
			e.o.Logger.Warn("the log cannot be truncated, trying again later", "err", err)
		}
		cancel()
	}
}

// dispensable returns the position up to which all living nodes have saved the state, if they are a majority.
func (st *state) dispensable(majority int) uint64 {
	var saved []uint64
	for _, n := range st.nodes {
		if st.uptime-n.heard <= keepLogFor {
			saved = append(saved, n.saved)
		}
	}
	if len(saved) < max(majority, 1) {
		return 0
	}
	return slices.Min(saved)
}
