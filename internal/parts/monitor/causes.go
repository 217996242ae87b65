package monitor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

// Sinks, bridges, the history and the retained messages are places that can lose data. A lasting cause makes the
// place's loss probe fail until the cause is fixed, so it raises one alert. A cause is lasting if its place says so, as
// for a size limit, or if it returns within a week. Other drops only make the probe of their forward fail.

const (
	// lossPrecision is how far the stored time of a loss may lag behind, so that not every loss causes a write.
	lossPrecision = 3 * time.Minute
	// returnAfter is the pause in the losses after which the probe of a forward has certainly recovered.
	returnAfter = lossHold + lossPrecision
)

// causeID identifies a cause of losses.
type causeID struct {
	Place  string `json:"place"`          // the name of a forward, or retainedPlace
	Node   string `json:"node,omitempty"` // only if each node has such a place of its own
	Reason string `json:"reason"`
}

// causeReport is what is known about a cause. It is stored as JSON.
type causeReport struct {
	causeID
	Last     time.Time `json:"last,omitzero"` // of its losses
	What     string    `json:"what,omitempty"`
	Hint     string    `json:"hint,omitempty"`
	Open     bool      `json:"open,omitempty"`     // the loss probe fails
	Returned bool      `json:"returned,omitempty"` // it has come back, so it is not believed to be over
	Resolved time.Time `json:"resolved,omitzero"`
	Worked   bool      `json:"worked,omitempty"` // see forward.Loss.Tentative
}

// causeReports is a sorted list of reports. Its methods change neither the list nor its elements.
type causeReports []causeReport

// with returns the reports as they are after a node has seen the given places. A node that has just started resolves
// nothing, because it has not had the time to see a loss.
func (all causeReports) with(places []forward.Losses, node string, started, now time.Time) (next causeReports) {
	next = slices.Clone(all)
	for _, p := range places {
		for _, l := range p.All {
			id := causeID{Place: p.Forward, Reason: l.Reason}
			if p.EachNode {
				id.Node = node
			}
			i := slices.IndexFunc(next, func(x causeReport) bool { return x.causeID == id })
			if i < 0 {
				i = len(next)
				next = append(next, causeReport{causeID: id})
			}
			next[i].note(l, now)
		}
	}
	if now.Sub(started) >= lossHold {
		for i := range next {
			next[i].age(places, node, now)
		}
	}
	next = slices.DeleteFunc(next, func(x causeReport) bool { return x == causeReport{causeID: x.causeID} })
	slices.SortFunc(next, func(a, b causeReport) int {
		return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Node, b.Node))
	})
	return next
}

// note adds a loss to the report.
func (x *causeReport) note(l forward.Loss, now time.Time) {
	x.Worked = x.Worked || (l.Over && l.Reason == forward.NoValue)
	pause := l.At.Sub(x.Last)
	isNews := now.Sub(l.At) < lossHold && pause.Abs() >= lossPrecision // the clock may have been set back
	if !isNews || (l.Tentative && x.Worked && !x.Open) || (pause < 0 && x.Last.Before(now.Add(lossHold))) {
		return
	}
	x.Last = l.At.UTC().Truncate(time.Second)
	if !x.Open {
		x.Returned = returnAfter <= pause && pause < lossReminder
		x.Open = x.Returned || l.Cause.What != ""
	}
	if x.Open {
		x.What = cmp.Or(l.Cause.What, "messages are dropped repeatedly ("+x.Reason+")")
		x.Hint = cmp.Or(l.Cause.Hint, "the broker's log names the topics that are dropped as "+x.Reason)
	}
}

// age resolves the report if its cause has ended, and forgets what is no longer needed.
func (x *causeReport) age(places []forward.Losses, node string, now time.Time) {
	quiet := now.Sub(x.Last)
	isOver := false
	isChanged := false // by an operator, so that a further loss is a new one
	if x.Node == "" || x.Node == node {
		i := slices.IndexFunc(places, func(p forward.Losses) bool { return p.Forward == x.Place })
		if i < 0 {
			x.Worked = x.Worked && node != "" // another node may have the sink, and would set it again
			isChanged = true
		} else if p := places[i]; p.State != forward.Elsewhere {
			isOver = slices.ContainsFunc(p.All, func(l forward.Loss) bool { return l.Reason == x.Reason && l.Over })
			isChanged = p.State == forward.Removed || (p.Edited.After(x.Last) && now.Sub(p.Edited) >= lossHold)
		}
	}
	isForgotten := quiet >= lossReminder || (isChanged && quiet >= returnAfter)
	if x.Open && (isForgotten || (isOver && !x.Returned && quiet >= returnAfter)) {
		*x = causeReport{causeID: x.causeID, Last: x.Last, Resolved: now.UTC().Truncate(time.Second), Worked: x.Worked}
	}
	if isForgotten {
		x.Last = time.Time{}
	}
	if now.Sub(x.Resolved) >= reportMemory {
		x.Resolved = time.Time{}
	}
}

// places returns the places that have a loss probe.
func (all causeReports) places() (names []string) {
	for _, x := range all {
		if x.Open || !x.Resolved.IsZero() {
			names = append(names, x.Place)
		}
	}
	return slices.Compact(names)
}

// failure describes the lasting causes of a place, or returns nil if it has none.
func (all causeReports) failure(place string) error {
	var texts, hints []string
	for _, x := range all {
		if x.Place != place || !x.Open {
			continue
		}
		text := x.What
		if x.Node != "" {
			text = "on node " + x.Node + ", " + text
		}
		texts = append(texts, text)
		hints = append(hints, x.Hint)
	}
	if texts == nil {
		return nil
	}
	return fault.New(strings.Join(texts, "; "), strings.Join(slices.Compact(hints), "; "))
}

// passing returns the recent drops of a place that its loss probe does not report.
func (all causeReports) passing(place string, now time.Time) (last time.Time, reasons []string) {
	for _, x := range all {
		if x.Place == place && !x.Open && now.Sub(x.Last) < lossHold {
			last = clock.Later(last, x.Last)
			reasons = append(reasons, x.Reason)
		}
	}
	return last, reasons
}
