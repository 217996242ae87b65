package daemon

import (
	"crypto/rand"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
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
	*accounts.Watchlist
	d     *daemon
	login auth.Own // zero without stored users
}

// Broker returns the first listener that the broker's own probes can use.
func (s monitorStore) Broker() monitor.Broker {
	b := monitor.Broker{Username: s.login.User, Password: s.login.Password}
	if open, _ := splitByAuthentication(*s.d.current.Load(), s.d.broker.Addresses()); len(open) > 0 {
		b.Target = fromHere(open[0])
	}
	return b
}
