package auth

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/packet"
)

// passwords is the method of the password file.
type passwords struct {
	file follow.File
	auth *Authenticator
	now  atomic.Pointer[users]
}

func (p *passwords) name() string                  { return PasswordFile }
func (p *passwords) supports(enhanced string) bool { return enhanced == "" }

func (p *passwords) check(r *request, done func(answer)) {
	if r.user == "" || len(r.Password) == 0 {
		done(answer{})
		return
	}
	if len(r.Password) > maxPassword {
		done(answer{verdict: no, why: "the password is too long"})
		return
	}
	h, known := p.now.Load().find(r.user)
	if h == nil {
		done(answer{why: "no such user"})
		return
	}
	p.auth.verify(r, []*hash{h}, known, done, func(int) answer { return answer{verdict: yes, proof: byPassword{h}} })
}

// verify checks the request's password against hashes, and passes the answer to done. Hashing runs in the pool, unless
// the same password was verified recently. If hashes[i] matches, accept(i) supplies the answer.
//
// If known is false, the user does not exist and the hashes belong to another user. They are checked only so that
// timing does not reveal which users exist.
func (auth *Authenticator) verify(r *request, hashes []*hash, known bool, done func(answer), accept func(i int) answer) {
	key := func(h *hash) [32]byte { return auth.verified.key([]byte(r.user), []byte(h.text), r.Password) } // new for a changed hash
	if i := slices.IndexFunc(hashes, func(h *hash) bool { return auth.verified.get(key(h)) }); i >= 0 && known {
		done(accept(i))
		return
	}
	busy := func(why string) { done(answer{verdict: failed, code: packet.ServerBusy, why: why}) }
	queued := auth.pool.enqueue(r.from, func(late bool) {
		if late {
			busy("the password waited too long to be checked")
			return
		}
		switch i := slices.IndexFunc(hashes, func(h *hash) bool { return h.matches(r.Password) }); {
		case i >= 0 && known:
			auth.verified.put(key(hashes[i]), true, auth.remember)
			done(accept(i))
		case known:
			done(answer{verdict: no, why: "wrong password"})
		default:
			done(answer{why: "no such user"})
		}
	})
	if !queued {
		busy("too many passwords are waiting to be checked")
	}
}

// read implements fileMethod.
func (p *passwords) read() (take func(), err error) {
	file := follow.File{Name: p.file.Name}
	file.Read()
	u, err := loadUsers(file.Name, p.auth.key)
	if err != nil {
		p.auth.departures.noteUnusable()
		return nil, err
	}
	return func() {
		p.file = file
		gone := p.auth.departures.follow(u, time.Duration(p.auth.keepMissing.Load()), time.Now())
		p.now.Store(u)
		if len(gone) > 0 {
			p.auth.logMissing(file.Name, gone)
		}
		file.WarnIfStale(p.auth.log)
		if file.Open() {
			p.auth.log.Warn("every user of this machine can read the password file", "file", file.Name)
		}
		for _, f := range u.bad {
			p.auth.log.Warn("invalid line in the password file, its user cannot connect", "file", f.Where, "line", f.Line,
				"err", f.What, "hint", f.Hint)
		}
		p.auth.log.Info("password file read", "file", file.Name, "users", len(u.all), "bad_lines", len(u.bad))
	}, nil
}

// changed implements fileMethod.
func (p *passwords) changed() bool { return p.file.Changed() }
