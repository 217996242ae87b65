package auth

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/access/scram"
	"github.com/myelin-mqtt/myelin/packet"
)

// challenge implements SCRAM-SHA-256 as an MQTT enhanced authentication, for users who have a SCRAM verifier in the
// password file. No password is sent, and the client can verify that the server knows its credentials.
type challenge struct{ users *passwords }

func (challenge) name() string                  { return SCRAM }
func (challenge) supports(enhanced string) bool { return enhanced == scram.Method }

func (m challenge) check(r *request, done func(answer)) {
	bad := func(err error) { done(answer{verdict: no, code: packet.NotAuthorized, why: err.Error()}) }
	last, second := r.State.(*scramExchange)
	if !second {
		s := new(scram.Server)
		if err := s.First(r.Data); err != nil {
			bad(err)
			return
		}
		if r.user != "" && r.user != s.User {
			bad(errors.New("the user name differs from that of the CONNECT"))
			return
		}
		h := m.users.now.Load().byName[s.User]
		known := h != nil && h.scheme == schemeSCRAM
		v := scram.MadeUp(m.users.auth.key, s.User, scram.DefaultIterations) // a user who does not exist gets a challenge, too
		if known {
			v = h.scram
		}
		done(answer{verdict: nextStep, data: s.Challenge(v, known), state: &scramExchange{s, h}})
		return
	}
	s := last.Server
	data, err := s.Final(r.Data)
	if err != nil {
		done(answer{verdict: no, user: s.User, code: packet.NotAuthorized, why: err.Error()})
		return
	}
	done(answer{verdict: yes, user: s.User, data: data, proof: bySCRAM{last.h}})
}

// scramExchange is the state kept between the two steps of a SCRAM exchange.
type scramExchange struct {
	*scram.Server
	h *hash // the user's hash, or nil if there is no such user
}
