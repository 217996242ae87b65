package auth

import (
	"crypto/subtle"

	"github.com/myelin-mqtt/myelin/broker"
)

// Own is the login of a client inside the broker's own process. It works on every listener, whatever its methods are.
type Own struct {
	User, Password string
	Grant          any // its access rules
}

// byOwn is the Client.Proof of a client that used the login registered with Admit.
type byOwn struct{}

// Admit registers the login of an in-process client. The password must be too long to guess.
func (auth *Authenticator) Admit(o Own) { auth.own.Store(&o) }

// admitOwn accepts the client if it presents the login registered with Admit, and reports whether it did.
func (auth *Authenticator) admitOwn(r *broker.AuthRequest, done func(broker.AuthAnswer)) bool {
	o := auth.own.Load()
	if o == nil || r.Method != "" || r.Client.Username != o.User || subtle.ConstantTimeCompare(r.Password, []byte(o.Password)) != 1 {
		return false
	}
	done(broker.AuthAnswer{Grant: o.Grant, Proof: byOwn{}})
	return true
}
