package daemon

import (
	"crypto/rand"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
)

// The login of the probes of monitor.self. No stored user can have this name.
const (
	selfUser     = "(monitor)"
	selfPassword = "MYELIN_SELF_PASSWORD" // a variable that only the monitor sees
)

// admitMonitor lets the probes of monitor.self log in and use their own topics, and returns their settings for it.
// The password exists only in the memory of this process.
func (d *daemon) admitMonitor() (login string, err error) {
	grant, err := acl.ParseGrant("monitor.self", []byte(`[{"allow": "both", "topics": ["myelin-probe/#"]}]`))
	if err != nil {
		return "", err
	}
	own := auth.Own{User: selfUser, Password: rand.Text(), Grant: grant}
	d.authenticator.Admit(own)
	d.monitoring.Env = slices.Concat(d.env, []string{selfPassword + "=" + own.Password})
	return ", username: " + selfUser + ", password_env: " + selfPassword, nil
}
