package devices

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A watch is a stored probe for a single device. It does not subscribe to a topic, but asks this package for the same
// state that the device list shows.

// sight reports to a probe whether the device with the given id is present, and if not, why. limit is how long the
// probe allows the device to be absent.
func (a *API) sight(ctx context.Context, s *api.Server, id string, limit time.Duration) (probe.Sighting, error) {
	kind, name, _ := strings.Cut(id, ":")
	if kind == "client" {
		a.visits.watch(name)
	}
	if a.isStillConnected(s, id) {
		return probe.Sighting{Present: true}, nil
	}
	r, err := a.roster(ctx, s, time.Second/2)
	if err != nil {
		return probe.Sighting{}, err
	}
	i := r.lookUp(kind, name)
	if i < 0 {
		return probe.Sighting{BrokerStart: a.started, Seen: "the broker does not know it any more"}, nil
	}
	e := a.update(s.Broker(), r, &r.all[i])
	if e.Connected {
		a.connectedAs.Store(id, login{e.ID, e.User})
	}
	f := e.facts()
	f.Overdue = true // the watch uses the words only then
	verdict := judge.Device(&f, r.at)
	words := verdict.Words(&f)
	x := probe.Sighting{Present: f.Told == judge.Online, BrokerStart: a.started, Seen: verdict.Detail(&f)}
	x.OnlySilent = f.Told == judge.Unknown
	x.Hint = cmp.Or(words.Guess(), "`myelin ctl device show "+phrase.ShellWord(id)+"` has the details")
	if since, alive := f.Absence(); since != 0 {
		x.Since = timeOf(since + 1) // it was rounded down
		x.Alive = alive
	}
	if e.source == fromZigbee {
		x.At = r.at
	}
	x.Covered = f.CutOff && e.parent != 0 && r.all[e.parent-1].isWatchedWithin(limit)
	return x, nil
}

// login is the connection with which a watched device was last seen.
type login struct{ clientID, user string }

// isStillConnected reports whether a watched device is connected with the same login as at the last check. This
// shortcut avoids building a roster, which is expensive for a large fleet.
func (a *API) isStillConnected(s *api.Server, id string) bool {
	stored, known := a.connectedAs.Load(id)
	if !known {
		return false
	}
	last := stored.(login)
	session, _ := s.Broker().Session(last.clientID)
	return session.Connected && session.Username == last.user
}

func (e *entry) isWatchedWithin(limit time.Duration) bool {
	return e.probe != nil && e.probe.device != "" && e.probe.limit <= limit
}
