package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// This file serves the list of devices, which needs a few facts about every session, and also tracks clients that have
// left.

func (p forProgram) EachClient(f func(*snapshot.Client)) { p.b.directory.eachClient(f) }

func (p forProgram) CountSessions() int { return p.b.directory.count() }

func (d localSessions) eachClient(f func(*snapshot.Client)) {
	type found struct {
		s    *session
		c    *conn
		user string
	}
	var some []found
	var x snapshot.Client
	for i := range d.b.registry.shards {
		sh := &d.b.registry.shards[i]
		some = some[:0]
		sh.mu.Lock()
		for s := range sh.sessions.All() {
			if s.owner == nil {
				some = append(some, found{s, nil, sh.users[s].name})
			} else {
				some = append(some, found{s: s, c: s.owner})
			}
		}
		sh.mu.Unlock()
		for _, m := range some {
			x = snapshot.Client{ID: m.s.ClientID(), User: m.user}
			if d.b.describeClient(&x, m.s, m.c) {
				f(&x)
			}
		}
	}
}

// describeClient fills in x from the session s and its owner c, which may be nil. It returns false for a session that
// has only just begun, or that is ending with its connection.
func (b *Broker) describeClient(x *snapshot.Client, s *session, c *conn) bool {
	v := s.viewWithBacklog()
	x.Connected = v.reachable
	x.Waiting = v.queued + v.inflight
	if v.since != 0 {
		x.Since = b.wallSecond(v.since).Unix()
	}
	if v.io == nil || c == nil || c.io != v.io {
		if c != nil {
			x.User = b.registry.user(s).name
		}
		return x.Connected || v.store != nil
	}
	x.Messages = c.messages.Load()
	if v.will != nil {
		x.Will = v.will.Msg
	}
	if who := c.client.Load(); who != nil {
		x.User = who.Username
		x.Address = who.Address
	} else {
		x.Address = v.io.RemoteAddr()
	}
	return true
}

func (d clusterSessions) eachClient(f func(*snapshot.Client)) {
	var x snapshot.Client
	d.walkStore(0, func(s store.SessionInfo) bool {
		x = snapshot.Client{
			ID: s.ClientID, User: s.LastConnection.Username, Address: s.LastConnection.Address, Connected: s.Node != "",
			Since: d.b.wallSecond(uint32(s.Since / 1e9)).Unix(), Waiting: s.Queued + s.Inflight,
		}
		if s.Will != nil {
			x.Will = s.Will.Msg
		}
		f(&x)
		return true
	})
}

func (p forProgram) NeverConnected(clientID string) bool {
	last := p.b.shape.lastConnection(clientID)
	return last.Username != "" && last.Listener == ""
}

func (p forProgram) LastStart(clientID string) (at time.Time, clean bool) {
	return p.b.recent.LastStart(clientID)
}

func (p forProgram) WatchVisits(f func(snapshot.Visit)) (stop func()) {
	b := p.b
	return b.events.Read(func(e event.Event) {
		c := e.Conn.Data.(*conn)
		now := b.wall(b.now())
		if isPrivate(c.io.Listener().URL()) {
			return
		}
		v := snapshot.Visit{ClientID: e.ClientID, User: e.Username, Address: e.Address, Began: now, Durable: e.Expiry > 0}
		if e.Kind == event.Admitted {
			v.Will = e.Topic
		} else {
			v.Began = b.wallSecond(c.s.since) // c still owns the session
			v.Ended = now
			v.Reason = c.endReason(e.Err)
			v.Silence = time.Duration(e.Silence) * time.Second
			v.Published = e.Messages > 0
			v.Subscribes = e.Subscribes
			traffic := c.traffic()
			v.PayloadIn = traffic.PayloadIn
			v.PayloadOut = traffic.PayloadOut
		}
		f(v)
	}, event.Admitted, event.Disconnected)
}

func (p forProgram) WatchProblems(f func(event.Event)) (stop func()) {
	return p.b.events.Read(f, event.ConnectRefused, event.FilterRefused, event.Refused, event.Lost)
}

func (p forProgram) EachOpenVisit(f func(snapshot.Visit)) {
	b := p.b
	b.registry.eachSession(func(s *session) {
		s.mu.Lock()
		io := s.connection()
		var since uint32
		if io != nil {
			since = s.since
		}
		s.mu.Unlock()
		if io == nil || isPrivate(io.Listener().URL()) {
			return
		}
		if who := io.Data.(*conn).client.Load(); who != nil {
			f(snapshot.Visit{ClientID: who.ID, User: who.Username, Address: who.Address, Began: b.wallSecond(since)})
		}
	})
}

func (p forProgram) WatchHistoryLosses(f func(m *packet.Publish)) (stop func()) {
	return p.b.events.Read(func(e event.Event) {
		isHistory := e.ClientID == store.HistoryID || store.IsHistoryOfNode(e.ClientID)
		if isHistory && e.Message != nil && (e.Why == DropDiskFull || e.Why == DropQueueFull) {
			f(e.Message)
		}
	}, event.Lost)
}

func (p forProgram) WatchSample(f func(clientID string, m *packet.Publish)) (stop func()) {
	return p.b.events.Read(func(e event.Event) { f(e.ClientID, e.Message) }, event.Checked)
}

func (p forProgram) UserOf(clientID string) string {
	b := p.b
	if s := b.registry.lookup(clientID); s != nil {
		if address, user := b.registry.peer(s); address != "" {
			return user
		}
	}
	if b.cluster != nil {
		if s, exists := b.cluster.Session(clientID); exists {
			return s.LastConnection.Username
		}
	}
	if at, who := b.recent.LastAdmission(clientID); !at.IsZero() {
		return who.User
	}
	var last store.Presence
	if m := b.RetainedLevel(store.PresenceTopic(clientID)).Message; m != nil {
		last, _ = store.ReadPresence(m.Message().Payload)
	}
	return last.User
}
