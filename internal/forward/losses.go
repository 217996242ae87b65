package forward

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Loss is what a forward knows about one reason for which it can lose data.
type Loss struct {
	Reason string
	At     time.Time // when data was last lost; zero: not since the start or the last edit
	// Cause is set if the loss will continue until somebody acts.
	Cause fault.Fault
	// Over says that the cause does not apply at present.
	Over bool
	// Tentative says that the loss counts only if it has never been Over, not even before a restart.
	Tentative bool
}

// Losses describes the losses of one forward on this node.
type Losses struct {
	Forward  string
	State    State
	EachNode bool      // see Spec.EachNode
	Edited   time.Time // when its settings last changed in this process
	All      []Loss
}

// Losses returns the losses of all forwards. It reads no queue.
func (s *Set) Losses() (all []Losses) {
	for _, r := range s.runners() {
		r.noticeDrops()
		r.update(func(now *Status) {
			x := Losses{Forward: now.Name, State: now.State, EachNode: r.spec.EachNode, Edited: r.edited}
			x.All = slices.Collect(maps.Values(r.losses))
			if now.State != Waiting { // its values may be stuck in the queue
				x.All = append(x.All, r.unwritten.loss(now.Name))
			}
			all = append(all, x)
		})
	}
	return all
}

// Losing reports that data has just been lost, for a cause that lasts until somebody acts. The hint of the cause should
// not vary, because a new hint notifies the alert receivers again.
func (r *report) Losing(reason string, cause fault.Fault) {
	r.update(func(*Status) { r.losses[reason] = Loss{Reason: reason, At: time.Now(), Cause: cause} })
}

// NotLosing reports that the cause of a loss does not apply at present.
func (r *report) NotLosing(reason string) {
	r.update(func(*Status) {
		l := r.losses[reason]
		l.Reason = reason
		l.Over = true
		r.losses[reason] = l
	})
}

// noteDrop records the time of a drop that was not on purpose. The caller holds mu.
func (r *report) noteDrop(reason string) {
	r.status.DroppedAt = time.Now()
	r.losses[reason] = Loss{Reason: reason, At: r.status.DroppedAt, Cause: r.losses[reason].Cause}
}
