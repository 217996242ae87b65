package track

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// A probe states why each reported match or absence has ended, at the place where that happens. It repeats an end in
// each result until the end is acknowledged, because the result of a run by hand reaches no alert.

// NoteEnd adds an end for the next results. The table is locked.
func (t *Table[E, P]) NoteEnd(m probe.Match) {
	if len(t.ended) < 2*MaxDevices { // only a probe whose results are never acknowledged gets there
		t.ended = append(t.ended, m)
	}
}

// EndReport ends what a run has reported about a device, if anything. words is optional. The table is locked.
func (t *Table[E, P]) EndReport(name string, d P, why probe.Reason, words string, until time.Time) {
	if d.entry().Reported {
		t.NoteEnd(t.matchOf(name, d).Ending(why, words, until))
	}
	d.entry().Reported = false
}

// Ended returns the ends that are not acknowledged yet, oldest first. The table is locked.
func (t *Table[E, P]) Ended() []probe.Match { return slices.Clone(t.ended) }

// FinalEnds implements Tracker.
func (t *Table[E, P]) FinalEnds() []probe.Match {
	t.Lock()
	defer t.Unlock()
	ended := t.Ended()
	for name, d := range t.All {
		if d.entry().Reported {
			ended = append(ended, t.matchOf(name, d).Ending(probe.NotSelected, "", time.Now()))
		}
	}
	return ended
}

// Acknowledge implements Tracker.
func (t *Table[E, P]) Acknowledge(r *probe.Result) {
	t.Lock()
	defer t.Unlock()
	t.ended = append([]probe.Match(nil), t.ended[len(r.Ended):]...)
	t.file.ends = max(0, t.file.ends-len(r.Ended))
}
