package probe

import (
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
)

// Progress lets a caller observe a run that is in progress. The zero value is ready to use. Pass it in an Occasion, and
// call Result from any goroutine.
type Progress struct {
	mu     sync.Mutex
	result Result
	trace  *raw.Trace // nil: the run has not begun
}

// Result returns the partial result of the run, with the completed phases and the packets so far. Its Phase field is
// the current phase. The bool is false if the run has not begun.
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

// update records the current state of the run. Only the run's own goroutine may call update. If the run is repeated
// with an older MQTT version, the second attempt overwrites the state of the first.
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

// Enter begins a phase.
func (r *Run) Enter(p Phase) {
	r.phase = p
	r.progress.update(r)
}
