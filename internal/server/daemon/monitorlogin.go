package daemon

import (
	"context"
	"crypto/rand"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// The login of the probes that the broker directs at itself. No stored user can have this name.
const (
	selfUser     = "(monitor)"
	selfPassword = "MYELIN_SELF_PASSWORD" // a variable that only the probes of monitor.self see
)

// admitMonitor lets these probes log in, use their own topics, and listen to devices. The password exists only in the
// memory of this process.
func (d *daemon) admitMonitor() (auth.Own, error) {
	const rules = `[{"allow": "both", "topics": ["myelin-probe/#"]}, {"allow": "subscribe", "topics": ["#"]}]`
	grant, err := acl.ParseGrant("monitor.self", []byte(rules))
	if err != nil {
		return auth.Own{}, err
	}
	own := auth.Own{User: selfUser, Password: rand.Text(), Grant: grant}
	d.authenticator.Admit(own)
	return own, nil
}

// monitorStore implements monitor.Store.
type monitorStore struct {
	d     *daemon
	login auth.Own // zero without stored users
}

// Stored returns the watchlist, and a probe for each forward of the configuration.
func (s monitorStore) Stored() (all monitor.Stored) {
	if s.d.watchlist != nil {
		all = s.d.watchlist.Stored()
	}
	for _, f := range s.d.forwards.Statuses() {
		if f.State != forward.Removed {
			all.Own = append(all.Own, monitor.OwnProbe{Kind: "forward", Part: f.Name, Target: f.Destination})
		}
	}
	return all
}

// Changed reports changes of the watchlist. reloadForwards reports those of the forwards.
func (s monitorStore) Changed() <-chan struct{} {
	if s.d.watchlist == nil {
		return nil
	}
	return s.d.watchlist.Changed()
}

// Check runs the probe of a forward.
func (s monitorStore) Check(ctx context.Context, p monitor.OwnProbe) error {
	return s.d.checkForward(ctx, p.Part)
}

// Broker returns the first listener that the broker's own probes can use.
func (s monitorStore) Broker() monitor.Broker {
	b := monitor.Broker{Username: s.login.User, Password: s.login.Password}
	if open, _ := splitByAuthentication(*s.d.current.Load(), s.d.broker.Addresses()); len(open) > 0 {
		b.Target = fromHere(open[0])
	}
	return b
}
