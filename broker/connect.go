package broker

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// onConnect checks a CONNECT, and reserveSlot (descriptors.go) counts the client. Then advanceConnect takes the
// connection from state to state until it is online:
//
//	state              functions                      they wait for
//	stAuthenticating   authenticated                  the Authenticator
//	                   grantLimits (client_limits.go) -
//	stAwaitingAuth     onAuth (reauthenticate.go)     an AUTH packet, then back to stAuthenticating
//	stAuthorizingWill  authorizeWill, refuseOtherUser the Authorizer
//	stThrottled        throttle (reconnects.go)       the end of the delay
//	                   requestSession                 -
//	stWaitingForOwner  openSession                    another connection, until it releases the session
//	stOpeningSession   goOnline                       the store, and the Authorizer for the subscriptions
//	                                                  (reauthorize.go)
//
// The functions from requestSession on are in connect_session.go.
//
// A function that has to wait returns transport.ErrPaused, and is called again when the connection is woken. When the
// wait is over, it starts what the next state waits for. A function that refuses the client calls refuseConnect
// (refuse.go), which gives back the session.

// pendingConnect is what a connection needs from its CONNECT until its CONNACK.
type pendingConnect struct {
	packet.Connect
	id              string // the client's identifier, or the one assigned to it
	assigned        bool
	agreedExpiry    uint32 // session expiry interval, in seconds
	agreedKeepAlive uint16
	window          uint16      // QoS 1 and 2 messages that may be in flight to the client
	windowBytes     int32       // and their bytes
	defaultWindow   bool        // window is Options.DefaultInflight
	notBefore       int64       // when a throttled client may go on, in Unix nanoseconds
	revalidations   uint32      // Broker.revalidations when the CONNECT came
	ruleChanges     ruleChanges // Options.ruleChanges at that time

	answer         atomic.Pointer[AuthAnswer] // set by the Authenticator, from any goroutine
	authData       []byte                     // for the CONNACK of an enhanced authentication
	answerUser     []packet.UserProperty      // AuthAnswer.User
	refusal        string                     // AuthAnswer.Detail
	grant          any                        // becomes Client.Grant
	proof          any                        // becomes Client.Proof
	credentialsEnd time.Time
	willEpoch      int64 // the epoch of the access rules that allowed the will

	session       atomic.Pointer[session] // owned by this connection; set by the registry after a wait
	waitsForOwner bool                    // the registry has the connection in its waiting line
	claimSent     bool                    // the store was asked for the session
	claimAnswer   atomic.Pointer[openedSession]
	reload        *pendingReload // see reloadMessages
	oldSession    endProgress
	willStored    bool
	replaced      bool // a clean start has discarded a stored session with subscriptions
	shared        bool // another goroutine may refer to this struct, so it is not reused

	// cause is why the client was refused, if the reason code does not tell.
	cause   *cause.Cause
	resends map[string]bool // see authorizeResends
}

// accepted is the answer that every client gets if there is no Authenticator. It is read-only.
var accepted AuthAnswer

const otherUsersSession = "the session of this client identifier belongs to another user"

// newPendingConnect returns an empty pendingConnect. Together with recycle it saves an allocation for each CONNECT that
// does not have to wait.
func (w *worker) newPendingConnect() *pendingConnect {
	u := w.spareConnect
	w.spareConnect = nil
	if u == nil {
		u = new(pendingConnect)
	}
	return u
}

func (w *worker) recycle(u *pendingConnect) {
	if u.shared {
		return
	}
	*u = pendingConnect{}
	w.spareConnect = u
}

// onConnect handles a CONNECT.
func (c *conn) onConnect(w *worker, b []byte, hdr int) error {
	if err := c.awaitRules(w); err != nil {
		return err
	}
	u := w.newPendingConnect()
	err := u.Parse(b, hdr, 0)
	c.ver = u.Version
	if err != nil {
		return c.failMalformed(w, b, err)
	}
	c.connect = u
	u.MaxPacket = min(u.MaxPacket, packet.MaxSize) // so that it fits into an int
	if u.HasAuthMethod {
		c.auth = &authState{method: u.AuthMethod}
	}
	if !u.RequestProblemInfo {
		c.flags |= flagNoProblemInfo
	}
	u.revalidations = c.b.revalidations.Load()
	u.ruleChanges = w.opts.ruleChanges
	code, text := c.identify(w, u)
	if code == packet.Success {
		code, text = c.checkConnect(w, u)
	}
	if code != packet.Success {
		return c.refuseConnect(w, code, text)
	}
	if err := c.reserveSlot(w, u); err != nil {
		return err
	}
	c.state = stAuthenticating
	if auth := w.opts.Authenticator; auth == nil || isPrivate(c.io.Listener().URL()) {
		u.answer.Store(&accepted)
	} else {
		c.authenticate(auth, &AuthRequest{
			Client: c.describe(), Password: u.Password, Method: u.AuthMethod, Data: u.AuthData,
		})
	}
	return c.advanceOrPause(w)
}

// identify determines the client identifier and the user name, from the client's certificate if the listener says so.
func (c *conn) identify(w *worker, u *pendingConnect) (packet.Reason, string) {
	u.id = u.ClientID
	if (u.HasUsername || u.HasAuthMethod) && c.io.Listener().URL() == ownclient.CtlListener { // nothing would check them
		return packet.NotAuthorized, "a client of the API has no user name and no login"
	}
	if err := c.checkTrust(); err != nil { // the TLS handshake may be some time ago
		return packet.NotAuthorized, err.Error()
	}
	if end := certificateEnd(c.io.TLS()); !end.IsZero() && !end.After(c.b.wall(w.nowNano)) {
		return packet.NotAuthorized, "the client's certificate has expired"
	}
	l := stateOf(c.io.Listener())
	if l.closed.Load() {
		return packet.ServerUnavailable, errListenerClosed.Error()
	}
	if l.Identify != nil {
		if code, text := c.identifyByCertificate(u, l.Identify); code != packet.Success {
			return code, text
		}
	}
	if l.UsernameAsClientID {
		if u.Username == "" {
			return packet.NotAuthorized, "the listener uses user names as client identifiers, and the client has sent none"
		}
		u.id = u.Username
		u.assigned = u.ClientID == "" && u.mayOmitID() && !c.b.options().RefuseEmptyClientID
	}
	return packet.Success, ""
}

// mayOmitID reports whether the standard allows the client to send an empty client identifier. [MQTT-3.1.3-6],
// [MQTT3-3.1.3-7]
func (u *pendingConnect) mayOmitID() bool {
	return u.Version >= packet.V5 || (u.Version == packet.V311 && u.CleanStart)
}

func (c *conn) identifyByCertificate(u *pendingConnect,
	identify func(*tls.ConnectionState) (username, clientID string, err error)) (packet.Reason, string) {
	user, id, err := identify(c.io.TLS())
	switch {
	case err != nil:
		return packet.NotAuthorized, "identity of the client's certificate: " + err.Error()
	case id != "" && u.ClientID != "" && u.ClientID != id:
		return packet.ClientIdentifierNotValid, "the client's certificate is for client identifier " + strconv.Quote(id)
	}
	if user != "" {
		u.Username = user
		u.HasUsername = true
		c.flags |= flagUserFromCertificate
	}
	if id != "" && u.ClientID == "" && u.mayOmitID() {
		u.id = id
		u.assigned = true
	}
	return packet.Success, ""
}

// checkConnect makes the checks of a CONNECT that do not depend on the user, and assigns a client identifier if
// necessary. It returns packet.Success, or the code and the text of a refusal.
func (c *conn) checkConnect(w *worker, u *pendingConnect) (packet.Reason, string) {
	switch {
	case u.ClientID != "": // of any length: MQTT 3.1 allows 23 bytes, but devices send more
	case u.assigned: // from the certificate
	case w.opts.RefuseEmptyClientID || u.Version == packet.V31:
		return packet.ClientIdentifierNotValid, "client identifier is empty"
	case u.Version == packet.V311 && !u.CleanStart: // [MQTT3-3.1.3-8]
		return packet.ClientIdentifierNotValid, "client identifier is empty without clean session"
	default: // [MQTT-3.1.3-6], [MQTT-3.2.2-16]
		u.assigned = true
		u.id = snapshot.AssignedPrefix + rand.Text()[:16] // random, so that nobody can guess it and take the session
	}
	switch {
	case !c.mayUseID(u.id):
		return packet.ClientIdentifierNotValid, "the client identifier belongs to the broker"
	case c.b.draining.Load():
		return packet.ServerUnavailable, "server shuts down"
	case c.b.redirection.Load() != nil && (!c.isForward() || c.b.shape.redirectsForwards()):
		return c.b.redirection.Load().code(), errRedirecting.Error()
	// A busy broker still admits clients with queued messages, because their backlog may be what fills the memory.
	case c.b.load.Level() >= Busy && !c.isForward() && !c.b.hasQueue(u.id):
		return packet.ServerBusy, "server is busy: " + c.b.load.Reason()
	case u.HasAuthMethod && w.opts.Authenticator == nil: // [MQTT-4.12.0-1]
		return packet.BadAuthenticationMethod, "authentication method " + strconv.Quote(u.AuthMethod) + " is not supported"
	case u.Will != nil && u.Will.Retain && w.opts.Retain.Disabled: // [MQTT-3.2.2-13]
		return packet.RetainNotSupported, "will is retained"
	case u.Will != nil && w.opts.isClosedTopic([]byte(u.Will.Topic)) &&
		!isBridgeState(u.id, []byte(u.Will.Topic), u.Will.Payload):
		return packet.NotAuthorized, "will to a topic that belongs to the broker"
	}
	return u.checkWillSize(&w.opts.defaultQuota.Bounds)
}

// hasQueue reports whether a client identifier has a durable session with undelivered messages. It does not check
// whether the client may use that session.
func (b *Broker) hasQueue(clientID string) bool {
	s, _ := b.directory.session(clientID)
	return s.Expiry > 0 && s.Queued+s.Inflight > 0
}

// connecting reports whether the broker is still processing the CONNECT, and needs no packet from the client to
// continue.
func (c *conn) connecting() bool {
	return c.state >= stAuthenticating && c.state <= stOpeningSession && c.state != stAwaitingAuth
}

// advanceConnect takes the connection as far towards stOnline as possible without waiting.
func (c *conn) advanceConnect(w *worker) error {
	for c.connecting() {
		var next state
		var err error
		switch c.state {
		case stAuthenticating:
			next, err = c.authenticated(w) // stAuthorizingWill, or stAwaitingAuth for another step
		case stAuthorizingWill:
			next = stThrottled
			if err = c.authorizeWill(w); err == nil {
				err = c.refuseMixedRules(w)
			}
			if err == nil {
				err = c.refuseOtherUser(w)
			}
		case stThrottled:
			next = stWaitingForOwner
			if err = c.throttle(w); err == nil {
				err = c.b.shape.admit(w, c)
			}
			if err == nil {
				c.requestSession()
			}
		case stWaitingForOwner:
			next = stOpeningSession
			err = c.openSession(w)
		case stOpeningSession:
			next = stOnline
			err = c.goOnline(w)
		}
		if err != nil {
			return err
		}
		c.state = next
	}
	return nil
}

// advanceOrPause continues the handshake after a CONNECT or AUTH packet, and pauses the input if a step has to wait.
func (c *conn) advanceOrPause(w *worker) error {
	err := c.advanceConnect(w)
	if err == transport.ErrPaused {
		return c.pauseAfterPacket(forConnect)
	}
	return err
}

// authenticate asks the Authenticator, which answers from any goroutine.
func (c *conn) authenticate(auth Authenticator, r *AuthRequest) {
	u := c.connect
	u.shared = true
	r.CleanStart = u.CleanStart
	r.KeepAlive = u.KeepAlive
	r.Will = u.Will
	r.User = u.User
	auth.Auth(r, func(a AuthAnswer) {
		if a.Code == packet.Success && a.Reason+a.Detail != "" {
			a.Code = packet.NotAuthorized
			a.Detail = cmp.Or(a.Detail, "the Authenticator gave a Reason but no Code; to admit a client, leave Reason empty")
		}
		u.answer.Store(&a)
		c.signal(sigAuthenticated)
	})
}

// authenticated handles the Authenticator's answer.
func (c *conn) authenticated(w *worker) (next state, err error) {
	u := c.connect
	a := u.answer.Swap(nil)
	if a == nil {
		return 0, transport.ErrPaused
	}
	if c.auth != nil {
		c.auth.state = a.State
	}
	switch {
	case a.Code == packet.ContinueAuthentication && c.auth != nil: // [MQTT-4.12.0-2]
		c.sendAuth(w, packet.ContinueAuthentication, a)
		return stAwaitingAuth, nil
	case a.Code != packet.Success: // [MQTT-4.12.0-4]
		u.refusal = a.Detail
		u.answerUser = a.User
		return 0, c.refuseConnect(w, failure(a.Code), a.Reason)
	}
	if a.Username != "" && a.Username != u.Username {
		u.Username = a.Username
		c.client.Store(nil)
		c.flags &^= flagUserFromCertificate
	}
	u.authData = a.Data
	u.grant = a.Grant
	u.proof = a.Proof
	u.credentialsEnd = a.Expires
	if code, text := c.grantLimits(w, u); code != packet.Success {
		return 0, c.refuseConnect(w, code, text)
	}
	if u.MaxPacket > 0 && c.successConnack(w).Length(c.ver) > int(u.MaxPacket) { // [MQTT-3.1.2-24]
		return 0, c.refuseConnect(w, packet.PacketTooLarge, "CONNACK exceeds the client's maximum packet size")
	}
	u.answerUser = a.User
	return stAuthorizingWill, nil
}

// addAnswerUser adds the Authenticator's user properties to a complete CONNACK.
func (c *conn) addAnswerUser(a *packet.Connack) {
	u := c.connect
	if u == nil || len(u.answerUser) == 0 || c.ver < packet.V5 {
		return
	}
	own := a.User
	a.User = slices.Concat(own, u.answerUser)
	err := (&packet.Message{Topic: "any", User: a.User}).Check()
	if err == nil && a.Length(c.ver) > int(cmp.Or(u.MaxPacket, packet.MaxSize)) { // [MQTT-3.2.2-20]
		err = errors.New("they exceed the client's maximum packet size")
	}
	if err != nil {
		a.User = own
		c.b.log.Warn("a CONNACK lacks the user properties of the authenticator", "client", u.id, "err", err)
	}
}

// failure returns the reason code for a client that the Authenticator has rejected: code if it is an error code, and
// otherwise NotAuthorized.
func failure(code packet.Reason) packet.Reason {
	if code.Failed() {
		return code
	}
	return packet.NotAuthorized
}

// authorizeWill asks the Authorizer whether the client may publish its will.
func (c *conn) authorizeWill(w *worker) error {
	u := c.connect
	u.willEpoch = neverAllowed
	if a := w.opts.Authorizer; a != nil && u.Will != nil {
		u.shared = true
		u.willEpoch = int64(a.Epoch())
		q := AccessRequest{Client: c.sharedClient(), Action: Publish, Topic: u.Will.Topic, QoS: u.Will.QoS, Retain: u.Will.Retain}
		answer := w.authorize(q, q.Client.authorizerDone)
		switch answer.decision {
		case Later, Unavailable:
			return c.pauseOrRefuse(w, answer.undecided())
		case Deny:
			c.b.stats.DeniedPublishes.Add(1)
			bridgeState := isBridgeState(u.id, []byte(u.Will.Topic), u.Will.Payload)
			if !bridgeState {
				w.emit(c.deniedEvent(u.Will.Topic, u.Will.QoS, u.Will.Retain))
			}
			if f := w.opts.readFilter; bridgeState || (f != nil && f.Filters()) { // as with Mosquitto, only the message is denied
				c.logDeniedWill(answer.rule)
				u.Will = nil
				return nil
			}
			u.cause = &cause.Cause{Kind: cause.WillDenied, Topic: strings.Clone(u.Will.Topic), Rule: ruleName(answer.rule)}
			text := "will to " + strconv.Quote(u.Will.Topic)
			return c.refuseConnectFor(w, packet.NotAuthorized, text, text+", by "+ruleName(answer.rule))
		}
	}
	return nil
}

// refuseOtherUser refuses the client if another user is connected with its client identifier, or has reserved it.
func (c *conn) refuseOtherUser(w *worker) error {
	u := c.connect
	if c.b.registry.ownedByOther(u.id, c.userTag(w)) {
		return c.refuseIdentifier(w)
	}
	return c.refuseReservedID(w)
}

// userTag returns the tag of the client's user name; see Broker.userTag.
func (c *conn) userTag(w *worker) uint32 {
	if w.opts.Authenticator == nil && c.flags&flagUserFromCertificate == 0 {
		return anyUser
	}
	return c.b.userTag(c.connect.Username)
}
