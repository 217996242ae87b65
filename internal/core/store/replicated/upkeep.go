package replicated

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// The log is kept for a silent node while reading it is cheaper than a copy of the state.
const (
	keepLogFor = 30_000   // milliseconds for which it is kept in any case
	leastLog   = 64 << 20 // bytes that count as cheaper, however small the state is
	blockCost  = 1 << 10  // what each block counts in addition to its size
)

// watchClients ends handovers that take too long. It also disconnects the clients of a node that is cut off, so that
// they find another one.
func (e *Engine) watchClients() {
	cutOff := false
	for range clock.Ticks(e.life.Done(), 50*time.Millisecond) {
		for _, c := range e.overdueHandovers() {
			c.propose(claimByForce)
		}
		switch err := e.Available(); {
		case errors.Is(err, errNoMajority) && !cutOff:
			cutOff = true
			e.o.Logger.Error("this node cannot reach a majority of the cluster, and disconnects its clients", "err", err)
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

// tidy looks after the disk: it truncates the log, keeps the time and closes forgotten copies.
func (e *Engine) tidy() {
	var truncated uint64
	for range clock.Ticks(e.life.Done(), 5*time.Second) {
		e.keepTime()
		if err := e.copies.closeIdle(copyTimeout); err != nil {
			e.stop(err)
		}
		if e.Available() != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(e.life, callTime)
		position, err := e.dispensable(ctx)
		if err == nil && position > truncated {
			if err = e.net.Truncate(ctx, position); err == nil {
				truncated = position
			}
		}
		cancel()
		if err != nil && e.life.Err() == nil {
			e.o.Logger.Warn("the log cannot be truncated, trying again later", "err", err)
		}
	}
}

// dispensable returns the position up to which this node should truncate the log, or 0. That is the leader's job. But
// it does not know the disks of the others, so each node ends the wait for silent ones when its own disk needs that.
func (e *Engine) dispensable(ctx context.Context) (uint64, error) {
	majority := e.net.Majority()
	leads := e.net.Leads()
	e.mu.Lock()
	st := e.state.Load()
	position, silent := st.savedByLiving(majority)
	last := st.position
	e.mu.Unlock()
	if len(silent) > 0 {
		first, bytes, err := e.net.LogSize(ctx)
		if err != nil {
			return 0, err
		}
		if free := e.room.free.Load(); free >= 0 && free-2*e.o.MinFree < bytes {
			return position, nil
		}
		state, err := e.db.EstimateDiskUsage([]byte{0}, []byte{0xff})
		if err != nil {
			return 0, err
		}
		cheaper := bytes+blockCost*int64(max(last, first)-first) <= max(int64(state), cmp.Or(e.o.leastLog, leastLog))
		for _, saved := range silent {
			if cheaper && saved+1 >= first { // else it needs a copy anyway
				position = min(position, saved)
			}
		}
	}
	if !leads {
		return 0, nil
	}
	return position, nil
}

// savedByLiving returns the position up to which all living nodes have saved the state, if they are a majority. silent
// has the positions of the other nodes.
func (st *state) savedByLiving(majority int) (position uint64, silent []uint64) {
	var living []uint64
	for _, n := range st.nodes {
		if st.uptime-n.heard <= keepLogFor {
			living = append(living, n.saved)
		} else {
			silent = append(silent, n.saved)
		}
	}
	if len(living) < max(majority, 1) {
		return 0, nil
	}
	return slices.Min(living), silent
}
