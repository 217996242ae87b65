package monitor

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
)

// admitMonitor lets the broker's own probes log in, use their own topics, and listen to devices. The password exists
// only in the memory of this process.
func (s *service) admitMonitor() (auth.Own, error) {
	const rules = `[{"allow": "both", "topics": ["myelin-probe/#"]}, {"allow": "subscribe", "topics": ["#"]}]`
	grant, err := acl.ParseGrant("monitor.self", []byte(rules))
	if err != nil {
		return auth.Own{}, err
	}
	own := auth.Own{User: ownclient.MonitorUser, Password: rand.Text(), Grant: grant}
	s.Authenticator.Admit(own)
	return own, nil
}

// monitorStore implements monitor.Store.
type monitorStore struct {
	*service
	login auth.Own // zero without stored users
}

// Stored returns the watchlist, a probe for each loss report, and one for each forward that is not
// removed.
func (s monitorStore) Stored() (all monitor.Stored) {
	if s.Watchlist != nil {
		all = s.Watchlist.Stored()
	}
	all.Own = append(s.losses.probes(), s.causes.probes()...)
	if s.forwards == nil {
		return all
	}
	for _, f := range s.forwards.Statuses() {
		if f.State != forward.Removed {
			all.Own = append(all.Own, monitor.OwnProbe{Kind: "forward", Part: f.Name, Target: f.Destination})
		}
	}
	return all
}

// Changed returns a channel that signals changes of the watchlist. Changes of forwards and loss reports are not
// signalled here; they trigger runner.refresh directly.
func (s monitorStore) Changed() <-chan struct{} {
	if s.Watchlist == nil {
		return nil
	}
	return s.Watchlist.Changed()
}

// Check runs the probe of a forward or a loss report.
func (s monitorStore) Check(ctx context.Context, p monitor.OwnProbe) error {
	causes := s.causes.current()
	switch p.Kind {
	case sessionKind:
		return s.losses.check(p.Part)
	case lossKind:
		return causes.failure(p.Part)
	}
	known := forwards.Drops{OthersReported: causes.failure(p.Part) != nil}
	known.Last, known.Reasons = causes.passing(p.Part, time.Now())
	return forwards.Check(ctx, s.Web, s.forwards, p.Part, known)
}

// Broker returns the credentials for the broker's own probes, and the address of the first listener that they can use.
func (s monitorStore) Broker() monitor.Broker {
	b := monitor.Broker{Username: s.login.User, Password: s.login.Password, Sight: s.Sight, DeviceAt: s.DeviceAt, Values: s.API.Values}
	b.Declarations = s.Declarations
	b.Users = s.API.Users
	b.OldWills = s.OldWills
	b.Early = s.early.take
	b.Page = s.Started.HTTP.PublicURL
	if open, _ := splitByAuthentication(*s.Current.Load(), s.Host.Broker.Addresses()); len(open) > 0 {
		b.Target = fromHere(open[0])
	}
	return b
}
