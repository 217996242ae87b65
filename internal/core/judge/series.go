package judge

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// Many programs choose a random client identifier for each connection, so no identifier ever breaks twice. This file
// recognizes such a program by its user and its host.

// inputPrecision is how much too late an ending may place the client's last input.
const inputPrecision = 2 * time.Second

// seriesByOrigin holds the broken connections whose identifiers were used only once, by user and host, the latest
// first.
type seriesByOrigin map[cause.Peer][]recent.Ending

// add takes the broken connections of one identifier, and ignores them if the identifier was used more than once.
func (s seriesByOrigin) add(breaks []recent.Ending, holder Holder) {
	x := breaks[0]
	if len(breaks) > 1 || x.Began.IsZero() || x.Rested != 0 || holder.Connected || holder.Admitted.After(x.At) {
		return
	}
	origin := cause.Peer{User: x.Username, Address: cause.Host(x.Address)}
	s[origin] = append(s[origin], x)
}

// findings returns a finding for each user and host whose connections keep breaking, in no particular order.
func (s seriesByOrigin) findings() (all []Finding) {
	for _, breaks := range s {
		if areSuccessive(breaks) && countFaults(breaks) > FewBreaks {
			f := findingOf(IsUnstable, breaks)
			f.Pattern = patternOf(breaks)
			f.App = isClosedApp(breaks)
			f.Series = true
			for _, x := range breaks[1:] {
				f.Others = append(f.Others, x.ClientID)
			}
			all = append(all, *f)
		}
	}
	return all
}

// areSuccessive reports whether each connection began after the last input of the one before. Connections that were in
// use together, or were all open at once, belong to several clients at one address.
func areSuccessive(breaks []recent.Ending) bool {
	for i, earlier := range breaks[1:] {
		if earlier.Began.Add(earlier.Awake - inputPrecision).After(breaks[i].Began) {
			return false
		}
	}
	return breaks[len(breaks)-1].At.Before(breaks[0].Began)
}
