package feed

import (
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

// logins follows the presence messages of the history, and so knows the user who sent the message that is read now.
// The broker knows only the latest user of a client identifier, which may have changed hands since that message.
type logins struct {
	mu           sync.Mutex
	newer, older map[string]string // the users of the connected clients, by presence topic
}

// maxLogins limits each of the two maps.
const maxLogins = 2048

// hear takes a presence message.
func (l *logins) hear(r *recorder.Record) {
	l.forget(r.Topic)
	user, isOnline := r.Login()
	if !isOnline {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || len(l.newer) == maxLogins {
		l.older = l.newer
		l.newer = map[string]string{}
	}
	l.newer[strings.Clone(r.Topic)] = user
}

func (l *logins) forget(presenceTopic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.newer, presenceTopic)
	delete(l.older, presenceTopic)
}

func (l *logins) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newer = nil
	l.older = nil
}

// userOf returns the user of a connected client. l may be nil.
func (l *logins) userOf(client string) (user string, isKnown bool) {
	if l == nil {
		return "", false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	key := store.PresenceTopic(client)
	if user, isKnown = l.newer[key]; !isKnown {
		user, isKnown = l.older[key]
	}
	return user, isKnown
}
