package broker

import (
	"errors"
	"slices"
	"time"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/stampframe"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// The second half of a CONNECT: the client is admitted, and gets its session and the CONNACK. See connect.go for the
// order of the steps.

// endProgress says whether the store has finished deleting the old session that a CONNECT replaces.
type endProgress uint8

const (
	endDone    endProgress = iota // ended, or there was none
	endPending                    // it could still come back after a crash
	endFailed
)

// openedSession is the store's answer to Claim.
type openedSession struct {
	s   store.Session
	st  *store.State // nil if the session is new
	err error
}

var (
	// abandonedOpen is the value of pendingConnect.claimAnswer if the connection has ended before the store answered.
	abandonedOpen openedSession

	errOldSessionStays = errors.New("the old session cannot be discarded")
)

// requestSession asks the registry for the session. If another connection owns the session, that connection is evicted
// and c has to wait.
func (c *conn) requestSession() {
	u := c.connect
	if s := c.b.registry.acquire(u.id, c); s != nil {
		u.session.Store(s)
	} else {
		u.waitsForOwner = true
		u.shared = true
	}
}

// openSession asks the store for the session as soon as this connection owns it.
func (c *conn) openSession(w *worker) error {
	u := c.connect
	s := u.session.Load()
	if s == nil {
		return transport.ErrPaused
	}
	u.waitsForOwner = false
	if err := c.askBeforeClaim(w, s); err != nil {
		return err
	}
	if err := c.reloadMessages(w, s); err != nil {
		return err
	}
	s, userStored, err := c.settleOldSession(w, s)
	if err != nil {
		return err
	}
	return c.claimSession(w, s, userStored)
}

// settleOldSession returns the session that a connecting client will use. It replaces s with a new session if s has
// expired, if its user was deleted, or if the client asks for a clean start. It also publishes an overdue will, because
// the expirer may be late, for example after a restart.
//
// userStored reports whether the store already knows the user of the session.
func (c *conn) settleOldSession(w *worker, s *session) (_ *session, userStored bool, err error) {
	u := c.connect
	willDue, expired := c.b.timers(s).Due(w.nowNano)
	user := c.userTag(w)
	userStored = s.userTag == user
	deleted := s.store != nil && c.b.stateOfUser(c.b.registry.user(s)) == UserDeleted
	if !expired && !deleted {
		if !c.b.registry.bind(s, user) {
			return nil, false, c.refuseIdentifier(w)
		}
	}
	switch {
	case expired:
		c.b.stats.SessionsExpired.Add(1)
	case deleted:
		c.b.logDeleted(u.id, c.b.registry.user(s))
	case willDue:
		c.b.publishWill(w, s, true)
	}
	if s.store == nil || (!u.CleanStart && !expired && !deleted) {
		return s, userStored, nil
	}
	u.replaced = !expired && !deleted && len(s.subs.All()) > 0
	fresh := newSession(u.id) // [MQTT-3.1.2-4]
	c.b.registry.replace(s, fresh)
	if !c.b.discardSession(w, s, (*detachWaiter)(c)) {
		u.oldSession = endPending
	}
	u.session.Store(fresh)
	c.b.registry.bind(fresh, user)
	return fresh, false, nil
}

// claimSession asks the store to open the session, and passes the client's will along.
func (c *conn) claimSession(w *worker, s *session, userStored bool) error {
	u := c.connect
	r := store.ClaimRequest{ClientID: u.id, Clean: u.CleanStart, Expiry: u.agreedExpiry}
	if !userStored && c.userTag(w) != anyUser {
		r.User = u.Username
	}
	var will *sessionWill
	if u.Will != nil {
		m, err := packet.NewPublish(&u.Will.Message, w.now)
		if err != nil {
			return c.refuseConnect(w, packet.TopicNameInvalid, "will: "+err.Error())
		}
		r.Will = c.newWill(m)
		will = &sessionWill{Will: r.Will, allowedEpoch: u.willEpoch}
	}
	if s.store == nil {
		s.forward = c.isForward()
	}
	c.b.expirer.cancel(s)
	s.setWill(will) // [MQTT-3.1.3-9]
	c.b.shape.completeClaim(w, c, &r)
	u.claimSent = true
	c.b.store.Claim(r, &storeSink{c, s})
	return nil
}

// storeSink receives the store's callbacks for one session.
type storeSink struct {
	c *conn // the connection that has claimed the session
	s *session
}

// Claimed implements store.Sink.
func (k *storeSink) Claimed(s store.Session, st *store.State, err error) {
	if !k.c.connect.claimAnswer.CompareAndSwap(nil, &openedSession{s, st, err}) {
		k.c.b.shape.abandon(k.s, s)
		return
	}
	k.c.signal(sigSessionOpened)
}

// Ready implements store.Sink.
func (k *storeSink) Ready() { k.s.wake() }

// goOnline finishes the CONNECT when the store has opened the session.
func (c *conn) goOnline(w *worker) error {
	u := c.connect
	a := u.claimAnswer.Load()
	if a == nil || u.oldSession == endPending {
		return transport.ErrPaused
	}
	if a.err == nil && u.oldSession == endFailed {
		if a.s != nil {
			a.s.End(nil, 0)
		}
		a = &openedSession{err: errOldSessionStays}
		u.claimAnswer.Store(a)
	}
	if a.err == store.ErrOtherUser {
		return c.refuseIdentifier(w)
	}
	if a.err != nil {
		code := packet.ServerUnavailable
		if errors.Is(a.err, store.ErrQuota) {
			code = packet.QuotaExceeded
		}
		return c.refuseConnectFor(w, code, "the session cannot be stored", "open session: "+a.err.Error())
	}
	s := u.session.Load()
	resumed := a.st != nil
	// If s.store is set, it already equals a.s. Do not write it again, because other goroutines may be reading it.
	if s.store == nil {
		s.setStore(a.s)
		if resumed { // only in a cluster: a single broker has all stored sessions
			if err := c.b.restore(s, a.st); err != nil {
				return c.refuseConnectFor(w, packet.ServerUnavailable, "the session cannot be resumed", "resume session: "+err.Error())
			}
		}
	}
	if err := c.authorizeSession(w, s); err != nil {
		return err
	}
	if !c.keepWill(s) {
		return transport.ErrPaused
	}
	c.forgetAnswers()
	c.reportAdmitted(w, resumed)
	c.sendConnack(w, resumed)
	c.attach(w, s)
	if u.Username != "" || u.grant != nil || u.proof != nil {
		c.client.Store(c.describe())
	}
	c.applyQueueQuota(w)
	c.setAccessEnd(w, c.accessEnd(u.credentialsEnd))
	c.revalidateIfMissed(u)
	c.connect = nil
	w.recycle(u)
	if s.hasResults.Load() { // from the time without a connection
		c.io.Wake()
	}
	if c.hasPresence(w, s) {
		c.b.shape.sayOnline(w, c)
	}
	c.reportConnected(w, resumed)
	if c.b.draining.Load() { // the shutdown began after checkConnect, and may have missed this client
		c.signal(sigShutdown)
	}
	return nil
}

// successConnack returns the CONNACK for an accepted client. It includes the properties that differ from the protocol's
// defaults. The worker reuses the packet in the next call.
func (c *conn) successConnack(w *worker) *packet.Connack {
	u := c.connect
	a := &w.connack
	*a = packet.Connack{}
	if c.ver < packet.V5 {
		return a
	}
	if u.agreedExpiry != u.SessionExpiry {
		a.SessionExpiry = &u.agreedExpiry
	}
	a.ReceiveMax = &c.receiveMax
	a.AliasMax = &c.aliasMax
	a.User = c.limitsForLeaf(w)
	if c.maxPacket < MaxPacketSize {
		a.MaxPacket = &c.maxPacket
	}
	if u.assigned { // [MQTT-3.1.3-7]
		a.AssignedClientID = u.id
	}
	if w.opts.Retain.Disabled {
		a.RetainAvailable = new(false)
	}
	if w.opts.NoShared {
		a.SharedAvailable = new(false)
	}
	if u.agreedKeepAlive != u.KeepAlive {
		a.ServerKeepAlive = &u.agreedKeepAlive
	}
	if u.RequestResponseInfo { // [MQTT-3.1.2-28]
		a.ResponseInfo = w.opts.ResponseInformation
	}
	if u.HasAuthMethod { // [MQTT-4.12.0-5]
		a.AuthMethod = u.AuthMethod
		a.AuthData = u.authData
	}
	return a
}

// sendConnack sends the CONNACK to an accepted client [MQTT-3.2.0-1].
func (c *conn) sendConnack(w *worker, sessionPresent bool) {
	a := c.successConnack(w)
	a.SessionPresent = sessionPresent // [MQTT-3.2.2-2], [MQTT-3.2.2-3]
	c.addAnswerUser(a)
	w.answers = a.Append(w.answers, c.ver)
	w.counts.Out[packet.CONNACK]++
	*a = packet.Connack{}
}

// attach binds the session to this connection and starts to deliver messages. Messages that the previous connection did
// not acknowledge are sent first.
func (c *conn) attach(w *worker, s *session) {
	u := c.connect
	s.expiry.Store(u.agreedExpiry)
	c.b.quotaExpiries.limits.Delete(s)
	c.io.KeepAlive(w.turn, keepAliveTimeout(u.agreedKeepAlive))
	w.flush(c) // the CONNACK goes first
	c.s = s
	s.ensureLive()
	if s.in != nil {
		s.in.Resume(c.receiveMax, c.aliasMax)
	}
	marks := c.startRecording(w)
	if !c.isForward() {
		marks |= markNoneSent
	}
	if isLeaf(&u.Connect) {
		marks |= markLeaf
	}
	if u.defaultWindow {
		marks |= markDefaultWindow
	}

	s.mu.Lock()
	s.ver = c.ver
	s.maxPacket = u.MaxPacket
	s.bridge = u.Bridge
	s.stamps = s.forward && slices.ContainsFunc(u.User, func(p packet.UserProperty) bool { return p.Key == stampframe.Property })
	s.marks.Store(marks | s.marks.Load()&markUnsettled)
	if n := min(int(u.AliasMax), w.opts.TopicAliasOutbound); n > 0 {
		s.aliases = &sess.Aliases{Max: uint16(n)}
	}
	s.out.Send.MaxBytes = u.windowBytes
	s.out.Send.Pool = &c.b.windows
	s.out.Send.Resume(u.window, func(id uint16) { // [MQTT-4.4.0-1]
		w.answerAck(packet.PUBREL, c.ver, id, packet.Success)
	})
	s.permission = c.newReadPermission(w)
	if len(u.resends) > 0 && s.permission != nil { // Reload may have replaced the Authorizer
		s.permission.resends = u.resends
	}
	s.io = c.io
	s.since = w.now
	s.messages = 0
	s.payload = 0
	w.recordUnanswered(s)
	w.flush(c)
	s.storeHasMore = s.store != nil
	s.recheckFilters = w.opts.Authorizer != nil && !c.isForward()
	s.member = s.member || slices.ContainsFunc(s.subs.All(), func(x sess.Subscription) bool { return isShared(x.Filter()) })
	s.out.Burst = 0
	s.sentStoredQoS0 = false
	s.updateLoad()
	c.retainedJobs = s.retainedJobs
	s.retainedJobs = nil
	if c.retainedJobs != nil {
		c.retainedJobs.wakePending = nil // it was for the last connection
	}
	s.mu.Unlock()
	w.pump(s)
	if s.member {
		c.b.joinedGroups(s)
	}
	c.continueRetained(w)
}

// keepAliveTimeout is one and a half times the keep alive interval [MQTT-3.1.2-22].
func keepAliveTimeout(sec uint16) time.Duration { return time.Duration(sec) * 3 * time.Second / 2 }
