package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// States of a probe at a location.
const (
	stateOK      = "ok"
	stateFailing = "failing"
	stateStale   = "stale"
	stateNew     = "new"
	statePaused  = "paused"
	// stateMaintained applies only to a probe as a whole (a service on the status page), never to a single location.
	stateMaintained = "maintained"
)

// placeState is the state of a probe at a location.
type placeState struct {
	monitor.Place
	state string
}

// message says why the last run failed, or since when the probe has not run. It returns "" for any other state.
func (p *placeState) message() string {
	switch p.state {
	case stateFailing:
		return p.Last.Class.String() + " in phase " + p.Last.Phase.String() + ": " + p.Last.Message
	case stateStale:
		return "no runs since " + p.Last.Start.UTC().Format(time.RFC3339)
	}
	return ""
}

// placesOf returns the state of a probe at each of its locations, starting with this monitor.
func placesOf(x *monitor.State, now time.Time) (all []placeState) {
	if !x.Elsewhere || len(x.Places) == 0 {
		here := placeState{monitor.Place{Location: x.Location, Last: x.Last, Since: x.Since}, statePaused}
		if x.Active {
			here.judge(x, now)
		}
		all = append(all, here)
	}
	for _, p := range x.Places {
		y := placeState{Place: p}
		y.judge(x, now)
		if y.state == stateStale && !x.Active && !x.Elsewhere {
			// The file pauses the probe at every location.
			y.state = statePaused
			y.Since = p.Since
		}
		all = append(all, y)
	}
	return all
}

// judge determines the state of a probe that should run at the location.
func (p *placeState) judge(x *monitor.State, now time.Time) {
	switch {
	case p.Last == nil:
		p.state = stateNew
	case alert.Stale(x.StaleAfter, p.Last.Start, now):
		p.state = stateStale
		p.Since = p.Last.Start
	case p.Last.Class == probe.OK:
		p.state = stateOK
	default:
		p.state = stateFailing
	}
}

// stateOf combines a probe's states at all locations. The result is failing if any location fails, and otherwise ok if
// any location is ok.
func stateOf(all []placeState) string {
	return cmp.Or(firstState(all, stateFailing, stateOK, stateStale, stateNew), statePaused)
}

// firstState returns the first of the given states that at least one location is in, or "".
func firstState(all []placeState, states ...string) string {
	for _, state := range states {
		if slices.ContainsFunc(all, func(p placeState) bool { return p.state == state }) {
			return state
		}
	}
	return ""
}
