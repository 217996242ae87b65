package broker

import "github.com/myelin-mqtt/myelin/packet"

// refuseConnect answers a CONNECT with a failure, and ends the connection. [MQTT-3.2.2-7], [MQTT-3.2.2-6]
func (c *conn) refuseConnect(w *worker, code packet.Reason, text string) error {
	return c.refuseConnectFor(w, code, text, text)
}

// refuseConnectFor refuses a CONNECT with separate texts for the client and for the log. The log may contain details
// that the client should not learn.
func (c *conn) refuseConnectFor(w *worker, code packet.Reason, toClient, toLog string) error {
	c.sendFailedConnack(w, code, toClient)
	return c.connectFailed(&closeError{code: code, text: toLog})
}

// sendFailedConnack sends a CONNACK with an error code, unless the client's protocol version cannot express that error.
func (c *conn) sendFailedConnack(w *worker, code packet.Reason, text string) {
	if c.ver >= packet.V5 {
		a := packet.Connack{Code: code, ServerReference: c.b.serverReference(code)}
		if c.flags&flagNoProblemInfo == 0 {
			a.ReasonString = text
		}
		if u := c.connect; u != nil && u.MaxPacket > 0 {
			if a.Length(c.ver) > int(u.MaxPacket) { // [MQTT-3.2.2-19]
				a.ReasonString = ""
			}
			if a.Length(c.ver) > int(u.MaxPacket) { // [MQTT-3.1.2-24]
				return
			}
		}
		if c.state == stAuthenticating { // a later refusal must not carry what was meant for an accepted client
			c.addAnswerUser(&a)
		}
		w.answers = a.Append(w.answers, c.ver)
		return
	}
	v := c.ver
	if v == 0 {
		if code != packet.UnsupportedProtocolVersion {
			return
		}
		v = packet.V311
	}
	if code == packet.MalformedPacket || code == packet.ProtocolError { // [MQTT3-3.1.4-1]
		return
	}
	if _, ok := code.ReturnCode(); ok { // [MQTT3-3.2.2-6]
		w.answers = (&packet.Connack{Code: code}).Append(w.answers, v)
	}
}

// connectFailed must be called for every connection that ends without a successful CONNACK. It releases the session,
// reports the refusal, and returns err.
func (c *conn) connectFailed(err error) error {
	c.state = stClosed
	c.giveBackSession()
	c.reportRefused(err)
	return err
}

// giveBackSession releases the session of a CONNECT that has failed, however far it has got.
func (c *conn) giveBackSession() {
	u := c.connect
	if u == nil || (u.waitsForOwner && c.b.registry.stopWaiting(u.id, c)) {
		return
	}
	s := u.session.Swap(nil)
	if s == nil {
		return
	}
	if u.claimSent {
		if u.claimAnswer.CompareAndSwap(nil, &abandonedOpen) {
			return // storeSink.Claimed will release it
		}
		if a := u.claimAnswer.Load(); a.err == nil {
			c.b.shape.abandon(s, a.s)
			return
		}
		s.setWill(nil) // this connection's
		if s.store != nil {
			c.b.startAway(s, c.b.now())
		}
	} else {
		c.b.schedule(s)
	}
	c.b.registry.release(s, s.store == nil)
}
