package auth

import (
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Home Assistant does not tell when it deletes a user, and its answers never expire. So the broker keeps each accepted
// login while a client uses it, and asks about it again.

// supervisorLogin is the Client.Proof of the clients that Home Assistant has accepted with one name and password.
type supervisorLogin struct {
	user    string
	request []byte     // contains the password
	asked   clock.Mark // guarded by supervisorLogins.mu
	refused atomic.Bool
}

// supervisorLogins holds the logins that are in use. Its pointers are weak, so a login ends with its last client.
type supervisorLogins struct {
	mu  sync.Mutex
	all map[[32]byte]weak.Pointer[supervisorLogin]

	hasRefusal atomic.Bool // a login was refused, and its clients have not been checked since
}

// leastRecheckPause spares the Supervisor if ServiceOptions.Cache is short.
const leastRecheckPause = time.Minute

// keepLogin adds the proof to an answer with which Home Assistant accepts a client. It returns other answers unchanged.
func (s *service) keepLogin(a answer, user string, request []byte) answer {
	if s.o.Protocol != supervisorProtocol || a.verdict != yes {
		return a
	}
	key := s.auth.verified.key(request) // unlike the service, this cache outlasts a reload
	logins := &s.auth.supervisorLogins
	logins.mu.Lock()
	defer logins.mu.Unlock()
	login := logins.all[key].Value()
	if login == nil || login.refused.Load() {
		login = &supervisorLogin{user: user, request: request, asked: clock.NewMark()}
		logins.all[key] = weak.Make(login)
	}
	a.proof = login
	return a
}

// recheckLogins asks Home Assistant again about the logins that are due. It does not wait for the answers.
func (auth *Authenticator) recheckLogins() {
	s, ok := auth.now.Load().methods[Service].(*service)
	if !ok || s.o.Protocol != supervisorProtocol {
		return
	}
	for _, login := range auth.supervisorLogins.due(max(s.o.Cache, leastRecheckPause)) {
		s.logins.post(*s.header.Load(), login.request, false, func(text []byte, err error) {
			a, _, _ := s.readSupervisor(text, err) // an outage refuses nobody
			if a.verdict != no {
				return
			}
			auth.log.Warn("Home Assistant now refuses a login, disconnecting its clients", "user", clip(login.user), "err", a.why)
			s.cache.forget(s.cache.key(login.request))
			login.refused.Store(true)
			auth.supervisorLogins.hasRefusal.Store(true)
		})
	}
}

// due returns the logins that have not been asked about for the given time, and marks them as asked.
func (l *supervisorLogins) due(pause time.Duration) (due []*supervisorLogin) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, pointer := range l.all {
		switch login := pointer.Value(); {
		case login == nil || login.refused.Load():
			delete(l.all, key)
		case login.asked.Since() >= pause:
			login.asked = clock.NewMark()
			due = append(due, login)
		}
	}
	return due
}
