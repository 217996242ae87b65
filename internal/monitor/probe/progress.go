package probe

import (
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
)

// Progress shows a run before it ends. The zero value is ready. Pass it in an Occasion, and call Result from any
// goroutine.
type Progress struct {
	mu     sync.Mutex
	result Result
	trace  *raw.Trace // nil: the run has not begun
}

// Result returns what is known of the run: the completed phases, the packets, and in Phase the current phase. It
// returns false if the run has not begun.
func (p *Progress) Result() (Result, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.trace == nil {
		return Result{}, false
	}
	r := p.result
	r.Packets = p.trace.Packets()
	return r, true
}

// update records the state of the run. Only the run's own goroutine calls it. A run that the server refuses
// because of its version is followed by another one.
func (p *Progress) update(r *Run) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.result = *r.Result
	p.trace = &r.client.Trace
	p.result.Phase = r.phase
	p.result.Spans = slices.Clone(r.Result.Spans)
	p.result.Values = nil // the run still changes them
}

// enter begins a phase.
func (r *Run) enter(p Phase) {
	r.phase = p
	r.progress.update(r)
}
