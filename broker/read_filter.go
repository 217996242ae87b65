package broker

import (
	"hash/maphash"
	"slices"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// ReadFilter is an Authorizer that can withhold individual messages from a subscriber. While its Filters method returns
// true, the broker calls Access with the action Receive before each delivery, and drops denied messages. While Filters
// returns false, the broker makes that call in one case only: before resending an unacknowledged message that no longer
// matches any subscription. Return false only if Access denies every filter that could match a forbidden topic.
//
// While Filters returns true, a client whose will is denied connects without its will. Otherwise the client is refused.
type ReadFilter interface {
	Authorizer
	// Filters reports whether each delivery has to be checked. Epoch must change whenever the result changes.
	Filters() bool
}

// GrantKeeper is a ReadFilter whose grants can be stored with a session. Without a GrantKeeper, a client's Grant is
// unknown after a restart and in a cluster. The broker then queues all messages for the client, and drops forbidden
// messages only when it delivers them.
type GrantKeeper interface {
	ReadFilter
	// FormatGrant returns a Client.Grant as text, or "" if it cannot.
	FormatGrant(grant any) string
	// ParseGrant parses a result of FormatGrant. It returns nil if the text is invalid.
	ParseGrant(text string) any
}

// localReader takes the messages of a session within the process: a Subscription or a forwardReader.
type localReader interface {
	deliver(w *worker, s lockedSession, p *packet.Publish, f *sendOptions)
}

// readPermission remembers which topics the client of a session may read.
type readPermission struct {
	local localReader // it may read everything
	who   *Client     // nil: everything may be read

	resends map[string]bool // by topic; see authorizeResends

	rules     uint32   // the epoch of the access rules that made the decisions
	decisions []uint64 // hashes of topics, with the lowest bit set for "allowed"; 0 is free
	last      uint64   // the latest decision, which saves a lookup in decisions
}

const (
	// maxDecisions is the number of topics that are remembered for each client. It is a power of two.
	maxDecisions = 256
	// probes is the number of slots that each topic can use.
	probes = 4
)

// readCheck is what a worker needs to check who may read one message.
type readCheck struct {
	on    bool   // the Authorizer filters messages
	plain bool   // it is no ReadFilter, so it is asked only about what wildcards deliver
	rules uint32 // the epoch of its rules
	topic uint64 // hash of the topic; the lowest bit is 0
}

// readCheckFor prepares mayRead for the messages of a topic.
func (w *worker) readCheckFor(topic []byte) readCheck {
	if !w.opts.checksReads() {
		return readCheck{}
	}
	return readCheck{true, w.opts.readFilter == nil, w.opts.Authorizer.Epoch(), maphash.Bytes(w.b.registry.seed, topic)&^1 | 2}
}

// checksReads reports whether an allowed subscription can match messages that its client may not read.
func (o *Options) checksReads() bool {
	if f := o.readFilter; f != nil {
		return f.Filters()
	}
	return o.Authorizer != nil
}

// mayReadLocked reports whether the client of a session may read a topic. check is the result of readCheckFor for that
// topic. The caller holds s.mu.
func (w *worker) mayReadLocked(s *session, topic []byte, check readCheck) bool {
	if !check.on || s.liveState == nil || s.permission == nil || s.permission.who == nil {
		return true // if it is not known who the client is, pump asks when it connects
	}
	if check.plain && s.subscribesExactly(string(topic)) {
		return true
	}
	r := s.permission
	if r.rules != check.rules {
		clear(r.decisions)
		r.rules = check.rules
		r.last = 0
	}
	if r.last&^1 == check.topic {
		return r.last&1 != 0
	}
	if len(r.decisions) > 0 {
		if x := r.place(check.topic); x != nil && *x != 0 {
			r.last = *x
			return *x&1 != 0
		}
	}
	question := AccessRequest{Client: r.who, Action: Receive, Topic: string(topic)}
	if check.plain {
		question.Action = Subscribe // it may not know Receive
	}
	answer := w.authorize(question, func() {})
	if check.plain && answer.undecided() != nil {
		w.b.log.Warn("message withheld from a wildcard subscription, because the Authorizer has not decided its topic",
			"client", r.who.ID, "topic", question.Topic,
			"hint", "if it denies every filter that could match a forbidden topic, give it a method Filters that returns false")
		w.b.stats.DeniedSubscriptions.Add(1)
		return false
	}
	allowed := answer.decision == Allow
	if !answer.once {
		r.remember(check.topic, allowed)
	}
	return allowed
}

// subscribesExactly reports whether the session subscribes to a topic without a wildcard. The caller holds s.mu.
func (s *session) subscribesExactly(name string) bool {
	if s.subs.Find(name) != nil {
		return true
	}
	return s.member && slices.ContainsFunc(s.subs.All(), func(x sess.Subscription) bool {
		f, _ := topic.ParseFilter(x.Filter()) // it has been parsed before
		return f.Filter == name
	})
}

// mayRead is mayReadLocked for a caller that does not hold s.mu.
func (w *worker) mayRead(s *session, topic []byte, check readCheck) bool {
	if !check.on {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return w.mayReadLocked(s, topic, check)
}

// place returns the cache slot for the hash of a topic. If the topic is not cached, it returns a free slot or nil.
func (r *readPermission) place(topic uint64) (free *uint64) {
	at := topic >> 2 & uint64(len(r.decisions)-1)
	for i := range uint64(min(len(r.decisions), probes)) {
		switch x := &r.decisions[at^i]; {
		case *x&^1 == topic:
			return x
		case *x == 0 && free == nil:
			free = x
		}
	}
	return free
}

// remember stores a decision. If no slot is free, it doubles the number of slots, up to maxDecisions.
func (r *readPermission) remember(topic uint64, allowed bool) {
	if r.decisions == nil {
		r.decisions = make([]uint64, probes)
	}
	x := r.place(topic)
	for x == nil && len(r.decisions) < maxDecisions {
		old := r.decisions
		r.decisions = make([]uint64, 2*len(old))
		for _, known := range old {
			if p := r.place(known &^ 1); p != nil {
				*p = known
			}
		}
		x = r.place(topic)
	}
	if x == nil {
		x = &r.decisions[topic>>2&uint64(len(r.decisions)-1)]
	}
	if allowed {
		topic |= 1
	}
	*x = topic
	r.last = topic
}

// newReadPermission returns an empty cache of the client's read permissions. It returns nil if neither new nor resent
// messages have to be checked with the Authorizer. The caller holds c.s.mu.
func (c *conn) newReadPermission(w *worker) *readPermission {
	if !w.opts.checksReads() && (w.opts.readFilter == nil || !c.s.out.Send.Pending()) {
		return nil
	}
	who := c.sharedClient().withoutConnection()
	if w.opts.readFilter == nil { // the Authorizer gets the action Subscribe, for which it may need the certificate
		who.tls = c.io.TLS()
	}
	return &readPermission{who: who}
}

// updateReadPermission is called when the client's user name or the access rules may have changed.
func (c *conn) updateReadPermission(w *worker) {
	c.s.mu.Lock()
	c.s.permission = c.newReadPermission(w)
	c.s.mu.Unlock()
}

// inProcess returns the in-process reader of the session, or nil if there is none.
func (a *liveState) inProcess() localReader {
	if a.permission == nil {
		return nil
	}
	return a.permission.local
}

// filters reports whether a ReadFilter has to be asked before each delivery.
func (b *Broker) filters() bool {
	f := b.options().readFilter
	return f != nil && f.Filters()
}

// storedConnection returns what the store keeps about the client.
func (c *conn) storedConnection(w *worker) store.Connection {
	who := c.describe()
	if who.isForward() {
		return c.b.forward(who.ID).connection()
	}
	x := store.Connection{
		Username: who.Username, Address: who.Address, Listener: who.Listener, Version: c.ver,
		FromCertificate: who.FromCertificate, Granted: who.Grant != nil, UserID: c.b.userOf(who).id,
	}
	if k, ok := w.opts.readFilter.(GrantKeeper); ok && x.Granted && (k.Filters() || c.hasWill()) {
		x.Grant = k.FormatGrant(who.Grant)
	}
	if x.Grant == "" {
		x.Roles = store.RolesOf(rolesOf(who.Grant))
	}
	return x
}

// hasWill reports whether a client that is connecting or connected has a will.
func (c *conn) hasWill() bool {
	if c.s != nil {
		return c.s.lastWill() != nil
	}
	return c.connect.Will != nil
}

// storedClient reconstructs a Client from the stored record of its last connection.
func (b *Broker) storedClient(clientID string, x *store.Connection) *Client {
	who := &Client{
		ID: clientID, Username: x.Username, FromCertificate: x.FromCertificate,
		Address: x.Address, Listener: x.Listener, Version: x.Version,
	}
	grant, _ := x.GrantAndRoles()
	if k, ok := b.options().readFilter.(GrantKeeper); ok && grant != "" {
		who.Grant = k.ParseGrant(grant)
	}
	if who.Grant == nil && x.Granted {
		who.Grant = UnknownGrant{}
	}
	return who
}

// restorePermission lets the Authorizer filter the messages for a client that is not connected here, if enough is known
// about it. The caller owns the session.
func (b *Broker) restorePermission(s *session, x *store.Connection) {
	if *x == (store.Connection{}) || !b.filters() {
		return
	}
	who := b.storedClient(s.ClientID(), x)
	if _, unknown := who.Grant.(UnknownGrant); !unknown {
		s.ensureLive()
		s.mu.Lock()
		s.permission = &readPermission{who: who}
		s.mu.Unlock()
	}
}

// forbidden implements store.Node.Forbidden. It caches the decisions for each reader in a placeholder session.
func (b *Broker) forbidden(topic []byte, readers []*store.Reader) []*store.Reader {
	w, ok := b.readCheckers.Get().(*worker) // not borrowed, because the store may ask before the loops exist
	if !ok {
		w = &worker{b: b}
	}
	defer b.readCheckers.Put(w)
	w.opts = b.options()
	check := w.readCheckFor(topic)
	return slices.DeleteFunc(readers, func(r *store.Reader) bool {
		s, ok := r.Cache.Load().(*session)
		if !ok {
			s = newSession(r.ClientID)
			b.restorePermission(s, &r.Connection)
			r.Cache.Store(s)
		}
		return w.mayRead(s, topic, check)
	})
}
