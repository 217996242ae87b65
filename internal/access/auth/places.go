package auth

import (
	"container/list"
	"context"
	"sync"
)

// places limits the number of running requests. Further requests wait, normally in the order of their arrival.
//
// During an overload, the oldest request has always waited for almost the whole timeout, and its client may give up
// before the answer. The service would then work at full speed while hardly any client connects. So preferNewest
// reverses the order until no request waits. The reversal must end then: it could otherwise starve old requests under
// a load that the service can handle.
type places struct {
	mu          sync.Mutex
	free        int
	waiting     list.List // of chan struct{}, the oldest first; closing one gives its request a place
	newestFirst bool
}

// acquire waits for a place. It returns false if ctx ends first.
func (p *places) acquire(ctx context.Context) bool {
	p.mu.Lock()
	if p.free > 0 {
		p.free--
		p.mu.Unlock()
		return true
	}
	granted := make(chan struct{})
	entry := p.waiting.PushBack(granted)
	p.mu.Unlock()
	select {
	case <-granted:
		return true
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-granted: // just before the lock was taken
		return true
	default:
		p.remove(entry)
		return false
	}
}

// release passes a place to the next request, or frees it.
func (p *places) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.waiting.Front()
	if p.newestFirst {
		next = p.waiting.Back()
	}
	if next == nil {
		p.free++
		return
	}
	close(p.remove(next))
}

// preferNewest gives places to the newest requests, until no request waits.
func (p *places) preferNewest() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newestFirst = p.waiting.Len() > 0
}

// remove takes a request out of the queue, and returns its channel. The caller holds mu.
func (p *places) remove(entry *list.Element) chan struct{} {
	granted := p.waiting.Remove(entry).(chan struct{})
	if p.waiting.Len() == 0 {
		p.newestFirst = false
	}
	return granted
}
