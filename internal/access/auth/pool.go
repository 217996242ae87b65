package auth

import (
	"sync"
	"sync/atomic"
	"time"
)

// pool runs work that needs much processor time or memory. It bounds how many jobs run at a time, how many wait, and
// for how long. A client that has waited too long has usually given up; working for it would only delay the next
// ones.
//
// Each address has its own queue, and the queues take turns. So an address that sends a thousand passwords delays
// only itself.
type pool struct {
	wg      sync.WaitGroup
	maxWait time.Duration
	maxJobs int          // most jobs that may wait
	waited  atomic.Int64 // how long the last job waited, in nanoseconds

	mu     sync.Mutex // guards the fields below
	ready  *sync.Cond // signals a new job, or that the pool is closed
	queues map[string]*addressQueue
	order  []*addressQueue // queues with jobs, the next one first
	n      int             // waiting jobs
	closed bool
}

// addressQueue is the queue of one address, the oldest job first.
type addressQueue struct {
	addr string
	jobs []job
}

// job is a queued call. If the job waited too long, do is called with late set to true, and must report failure without
// doing the work.
type job struct {
	do    func(late bool)
	since time.Time
}

// newPool starts the worker goroutines. They end with close.
func newPool(workers, queue int, patience time.Duration) *pool {
	p := &pool{maxJobs: queue, maxWait: patience, queues: map[string]*addressQueue{}}
	p.ready = sync.NewCond(&p.mu)
	for range workers {
		p.wg.Go(func() {
			for j, ok := p.next(); ok; j, ok = p.next() {
				waited := time.Since(j.since)
				p.waited.Store(int64(waited))
				j.do(waited > p.maxWait)
			}
		})
	}
	return p
}

// next waits for a job. It returns false if the pool is closed.
func (p *pool) next() (j job, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.order) == 0 {
		if p.closed {
			return j, false
		}
		p.ready.Wait()
	}
	l := p.order[0]
	p.order = p.order[1:]
	j = l.jobs[0]
	l.jobs = l.jobs[1:]
	p.n--
	if len(l.jobs) > 0 {
		p.order = append(p.order, l)
	} else {
		delete(p.queues, l.addr)
	}
	return j, true
}

// wait returns how long jobs currently wait.
func (p *pool) wait() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.n == 0 {
		return 0
	}
	return time.Duration(p.waited.Load())
}

// enqueue queues a job on behalf of a client address, and reports whether the job was accepted. It does not wait for
// the job. A closed pool accepts no jobs.
//
// If the pool is full, enqueue makes room by dropping the newest job of the address with the longest queue. If no other
// queue is longer than this address's queue would become, the new job is rejected instead.
func (p *pool) enqueue(from string, do func(late bool)) bool {
	p.mu.Lock()
	l := p.queues[from]
	if l == nil {
		l = &addressQueue{addr: from}
	}
	var out job
	if p.n >= p.maxJobs && !p.closed {
		out = p.dropLast(len(l.jobs) + 1)
	}
	if p.closed || p.n >= p.maxJobs {
		p.mu.Unlock()
		return false
	}
	if l.jobs = append(l.jobs, job{do, time.Now()}); len(l.jobs) == 1 {
		p.queues[from] = l
		p.order = append(p.order, l)
	}
	p.n++
	p.ready.Signal()
	p.mu.Unlock()
	if out.do != nil {
		out.do(true)
	}
	return true
}

// dropLast removes and returns the newest job of the longest queue, provided that the queue's length exceeds the
// argument. Otherwise it returns the zero job. The caller holds mu.
func (p *pool) dropLast(than int) (out job) {
	var longest *addressQueue
	for _, l := range p.order {
		if len(l.jobs) > than {
			longest = l
			than = len(l.jobs)
		}
	}
	if longest == nil {
		return out
	}
	last := len(longest.jobs) - 1
	out = longest.jobs[last]
	longest.jobs[last] = job{}
	longest.jobs = longest.jobs[:last]
	p.n--
	return out
}

// close accepts no more jobs, and waits until the accepted ones are done.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.ready.Broadcast()
	p.mu.Unlock()
	p.wg.Wait()
}
