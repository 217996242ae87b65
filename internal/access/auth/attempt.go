package auth

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/packet"
)

// step is the state kept between two steps of an enhanced authentication.
type step struct {
	m     method
	state any
}

// Auth implements broker.Authenticator.
func (auth *Authenticator) Auth(r *broker.AuthRequest, done func(broker.AuthAnswer)) {
	if auth.admitOwn(r, done) {
		return
	}
	a := &attempt{auth: auth, r: &request{AuthRequest: r, user: r.Client.Username, from: network(r.Client.Address)}, done: done}
	if !auth.slow.admits(a.r.from) {
		a.end(noMethod, answer{verdict: failed, code: packet.ConnectionRateExceeded, why: "too many failed attempts from this address"})
		return
	}
	if s, ok := r.State.(*step); ok {
		next := *r
		next.State = s.state
		a.r.AuthRequest = &next
		a.methods = []method{s.m}
		a.ask(0)
		return
	}
	a.methods = slices.DeleteFunc(slices.Clone(auth.now.Load().methodsOf(r.Client.Listener)), func(m method) bool {
		return !m.supports(r.Method)
	})
	if len(a.methods) == 0 && r.Method != "" { // [MQTT-4.12.0-1]
		a.end(noMethod, answer{
			verdict: failed,
			code:    packet.BadAuthenticationMethod,
			why:     "authentication method " + quote(r.Method) + " is not offered here",
		})
		return
	}
	a.ask(0)
}

// attempt is the authentication of one client: it asks one method after the other.
type attempt struct {
	auth    *Authenticator
	r       *request
	methods []method
	why     string // reason of the last method that did not decide
	done    func(broker.AuthAnswer)
}

// ask tries the methods in order, starting at index i, until one decides.
func (a *attempt) ask(i int) {
	if i == len(a.methods) {
		a.refuseUndecided()
		return
	}
	m := a.methods[i]
	m.check(a.r, func(x answer) {
		switch x.verdict {
		case undecided:
			switch {
			case x.why == "":
			case m.name() == Identity: // most users never see that setting's name
				a.why = x.why
			default:
				a.why = m.name() + ": " + x.why
			}
			a.ask(i + 1)
		case nextStep:
			a.done(broker.AuthAnswer{Code: packet.ContinueAuthentication, Data: x.data, State: &step{m, x.state}})
		default:
			a.end(m.name(), x)
		}
	})
}

// refuseUndecided refuses the client, because no method accepted its credentials.
func (a *attempt) refuseUndecided() {
	x := answer{verdict: no, why: cmp.Or(a.why, "no method accepts such credentials")}
	switch {
	case a.r.noCredentials():
		x.code = packet.NotAuthorized
		x.why = "no credentials, and anonymous clients are not allowed"
	case a.why == "" && len(a.r.Password) == 0 && a.r.Method == "":
		x.why = "it has sent a user name, but no password"
	}
	a.end(noMethod, x)
}

// Reasons that clients see. They do not reveal whether a user exists.
const (
	textWrong = cause.WrongLogin
	textNone  = "authentication is required"
	textLater = "cannot authenticate now"
	// textBarred goes only to a client whose credentials are valid.
	textBarred = "the credentials are valid, but the settings of the user do not allow this connection"
	// textNeedsTLS replaces textBarred on a port without TLS, so that the client and every view name the remedy.
	textNeedsTLS = cause.NeedsTLS
)

// end answers the client, logs the result and counts it.
func (a *attempt) end(by string, x answer) {
	user := cmp.Or(x.user, a.r.user)
	if c := a.r.Client.Username; x.verdict == yes && a.r.Reauthenticate && user != c {
		x = answer{verdict: no, code: packet.NotAuthorized, why: "the user differs from that of the connection"}
	}
	refusal := textWrong
	if x.verdict == yes {
		x.proof = a.auth.stored.vouch(user, by, x.proof) // before the next check, so that a removal in between is noticed
		if why := a.auth.refusalReason(user, by, a.r.Client); why != "" {
			x = answer{verdict: no, code: packet.NotAuthorized, why: why}
			refusal = textBarred
			if why == textNeedsTLS {
				refusal = why
			}
		}
	}
	log := func(level slog.Level, what string, more ...any) {
		if ctx := context.Background(); a.auth.log.Enabled(ctx, level) {
			a.auth.log.Log(ctx, level, what, append([]any{"user", clip(user), "client", clip(a.r.Client.ID),
				"address", a.r.Client.Address, "listener", a.r.Client.Listener, "method", by}, more...)...)
		}
	}
	a.auth.counts[by][x.verdict].Add(1)
	switch x.verdict {
	case yes:
		log(slog.LevelDebug, "authenticated")
		if c := a.r.Client; c.FromCertificate && x.grant == nil && (x.user == "" || a.r.Reauthenticate) {
			x.grant = a.auth.now.Load().grants[c.Listener]
		}
		a.done(broker.AuthAnswer{Data: x.data, Username: x.user, Grant: x.grant, Proof: x.proof, Expires: x.expires})
	case failed:
		log(slog.LevelWarn, "authentication failed", "code", x.code.String(), "err", x.why)
		a.done(broker.AuthAnswer{Code: a.clientCode(x.code), Reason: textLater, Detail: x.why})
	default:
		code := cmp.Or(x.code, packet.BadUserNameOrPassword)
		log(slog.LevelWarn, "authentication refused", "code", code.String(), "err", x.why)
		code = a.clientCode(code)
		if a.r.noCredentials() { // it did not try a password
			a.done(broker.AuthAnswer{Code: code, Reason: textNone, Detail: x.why})
			return
		}
		a.auth.slow.refuse(a.r.from, user, func() { a.done(broker.AuthAnswer{Code: code, Reason: refusal, Detail: x.why}) })
	}
}

// clientCode adapts a reason code to the packet that will carry it. A failed reauthentication is answered with a
// DISCONNECT, so in that case codes that are valid only in a CONNACK are replaced.
func (a *attempt) clientCode(code packet.Reason) packet.Reason {
	if a.r.Reauthenticate {
		switch code {
		case packet.BadUserNameOrPassword, packet.ClientIdentifierNotValid:
			return packet.NotAuthorized
		case packet.ServerUnavailable:
			return packet.ServerBusy
		}
	}
	return code
}
