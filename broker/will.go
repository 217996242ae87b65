package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// sessionWill is the will of a session.
type sessionWill struct {
	*store.Will
	client       *Client        // set when the connection has ended
	allowedEpoch int64          // the epoch of the access rules that allowed it, or neverAllowed
	stored       store.KeptWill // the store's copy, if the session itself is not stored
}

const neverAllowed = -1

// newWill returns the will of a CONNECT for the store. It includes what the Authorizer needs to know, because the will
// may be due after a restart.
func (c *conn) newWill(m *packet.Publish) *store.Will {
	who := c.describe()
	return &store.Will{Msg: m, Delay: c.connect.Will.Delay, Address: who.Address, Listener: who.Listener, Granted: who.Grant != nil}
}

// keepWill stores the will of a session that is not stored, so that it is published after a crash.
func (c *conn) keepWill(s *session) {
	w := s.lastWill()
	if k, ok := c.b.store.(store.WillKeeper); ok && w != nil && s.store == nil {
		w.stored = k.KeepWill(s.ClientID(), c.sharedClient().Username, w.Will)
	}
}

// willOf returns the will of a stored session.
func willOf(st *store.StoredSession) *sessionWill {
	by := &Client{ID: st.ClientID, Username: st.User, Address: st.Will.Address, Listener: st.Will.Listener}
	if st.Will.Granted {
		by.Grant = UnknownGrant{}
	}
	return &sessionWill{Will: st.Will, client: by, allowedEpoch: neverAllowed}
}

// withoutConnection returns a copy that does not keep the connection in memory.
func (c *Client) withoutConnection() *Client {
	return &Client{
		ID: c.ID, Username: c.Username, FromCertificate: c.FromCertificate, Grant: c.Grant,
		Address: c.Address, Listener: c.Listener, Version: c.Version,
	}
}

// publishWill publishes the session's will if it has one and the access rules allow it. It returns Later if the
// Authorizer has no answer yet. With last, that counts as Deny. [MQTT-3.1.2-8], [MQTT-3.1.2-10]
func (b *Broker) publishWill(t *worker, s *session, last bool) Decision {
	w := s.lastWill()
	if w == nil {
		return Allow
	}
	if d := t.reauthorizeWill(w, w.client, func() {}); d == Later && !last {
		return Later
	} else if d != Allow {
		b.revokeWill(t, s, w.client)
		return Deny
	}
	kept := w.stored
	w.stored = nil // drop it only after the will was published
	s.setWill(nil)
	m := *w.Msg
	m.At, m.Nano = t.now, t.nowFraction() // its expiry interval begins now
	t.countsFor(nil).countReceived(&m)
	if isBridgeState(s.ClientID(), m.Topic(), m.Payload()) {
		t.setBridgeState(&m)
		if kept != nil {
			kept.Drop()
		}
		return Allow
	}
	will := publication{
		msg: &m, kept: &m, entry: t.find(m.Topic()), willOf: s, inbound: store.Inbound{WillOf: s.store}, completer: ignoreResult{},
	}
	if _, err := t.distribute(&will); err != nil {
		b.recordDrop(b.sessionToBlame(nil, err), &m, DropRefused)
	}
	if kept != nil {
		kept.Drop()
	}
	return Allow
}

// reauthorizeWill asks the Authorizer whether the will may be published, unless the same rules have allowed it before.
func (t *worker) reauthorizeWill(w *sessionWill, who *Client, done func()) Decision {
	a := t.opts.Authorizer
	if a == nil {
		return Allow
	}
	epoch := int64(a.Epoch())
	if w.allowedEpoch == epoch {
		return Allow
	}
	q := t.accessRequest(who, Publish, string(w.Msg.Topic()), w.Msg.QoS())
	q.Retain = w.Msg.Retain()
	d := t.authorize(q, done)
	if d == Allow { // even with Once, as it is only published once
		w.allowedEpoch = epoch
	}
	return d
}

// revokeWill removes a will that the access rules deny.
func (b *Broker) revokeWill(t *worker, s *session, who *Client) {
	w := s.lastWill()
	s.setWill(nil)
	if b.cluster != nil {
		s.inCluster().DropWill()
	}
	b.stats.deniedPubs.Add(1)
	b.log.Warn("will revoked", "client", s.ClientID(), "user", who.Username, "address", who.Address,
		"topic", string(w.Msg.Topic()), "rule", t.decidingRule())
}
