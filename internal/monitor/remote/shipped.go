package remote

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

const (
	// maxOlder limits the older matches in a result, because an agent sends them again with each run.
	maxOlder = 500
	// maxEnds limits the ends in a result. It leaves room for all matches that the hub has just learned of.
	maxEnds = 1000
)

// shippedResult is a result as an agent sends it. Unlike the history, it has a rule's older matches, and the ends.
type shippedResult struct {
	*probe.Result
	Older       []probe.Match `json:"older,omitempty"`
	Ended       []probe.Match `json:"ended,omitempty"`
	FurtherEnds probe.Reason  `json:"further_ends,omitempty"`
}

func toShip(r *probe.Result) shippedResult {
	x := shippedResult{Result: r, Older: r.Older[:min(len(r.Older), maxOlder)], Ended: r.Ended}
	if omitted := len(r.Ended) - maxEnds; omitted > 0 {
		byStart := slices.SortedStableFunc(slices.Values(r.Ended), func(a, b probe.Match) int { return a.Since.Compare(b.Since) })
		x.Ended = byStart[omitted:]
		for _, m := range byStart[:omitted] {
			x.FurtherEnds = x.FurtherEnds.Worse(m.Reason)
		}
	}
	return x
}

// unpack completes the result. An agent of an earlier release has its ends only in the finding, or as returned devices.
func (x *shippedResult) unpack() {
	r := x.Result
	r.Older = x.Older
	r.Ended = x.Ended
	r.FurtherEnds = x.FurtherEnds
	if r.Ended != nil {
		return
	}
	if r.Finding != nil {
		r.Ended = slices.Clone(r.Finding.Ended)
		slices.Reverse(r.Ended)
	}
	for _, back := range r.Returned {
		absence := probe.Match{Device: back.Device, Since: r.Start.Add(-back.After)}
		r.Ended = append(r.Ended, absence.Ending(probe.Recovered, "", r.Start))
	}
}
