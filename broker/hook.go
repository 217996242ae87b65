package broker

import (
	"bytes"
	"fmt"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options.OnPublish and Options.Sparkplug see a message or will when it has passed all checks.

// collectHooked is collect for a broker with one of these options.
func (c *conn) collectHooked(t *worker, p *packet.Publish, v sess.Verdict) error {
	m, code, why := t.hook(c.sharedClient(), p)
	if code.Failed() || t.opts.Sparkplug && isBirth(m.Topic()) {
		if err := c.endRunBefore(t, p, v); err != nil {
			return err
		}
		if code.Failed() {
			t.b.recordRefusal(c.s, p, DropHook, "", "cause", why)
			c.ackDropped(t, p, v, code)
			return nil
		}
		t.retainBirth(m)
	}
	e := t.find(m.Topic())
	if !bytes.Equal(m.Topic(), p.Topic()) {
		c.noteRewritten(t, m, e)
	}
	return c.collect(t, m, e, v)
}

// hookWill returns the will as it is published, or nil if it is refused.
func (t *worker) hookWill(s *session, w *sessionWill) *packet.Publish {
	m, code, why := t.hook(w.client, w.Msg)
	switch {
	case code.Failed():
		t.b.recordRefusal(s, w.Msg, DropHook, "", "cause", why, "will", true)
		return nil
	case t.opts.Sparkplug:
		return t.stampDeath(m)
	}
	return m
}

// hook returns the message that takes the place of p, or the code and the cause of its refusal.
func (t *worker) hook(from *Client, p *packet.Publish) (_ *packet.Publish, _ packet.Reason, why string) {
	if t.opts.OnPublish != nil {
		m := p.Message()
		if code := t.opts.OnPublish(from, m); code.Failed() {
			return nil, refusalCode(code), "OnPublish returned " + code.String()
		}
		m.QoS = p.QoS()
		changed, err := packet.NewPublish(m, t.now)
		if err != nil {
			return nil, packet.ImplementationSpecificError, "OnPublish made it invalid: " + err.Error()
		}
		changed.ID, p = p.ID, changed
	}
	if t.opts.isClosedTopic(p.Topic()) {
		return nil, packet.NotAuthorized, fmt.Sprintf("%q is one of the %s", p.Topic(), closedTopics)
	}
	return p, packet.Success, ""
}

// refusalCode returns a code that a PUBACK or PUBREC may have. [MQTT-3.4.2-1]
func refusalCode(code packet.Reason) packet.Reason {
	switch code {
	case packet.ImplementationSpecificError, packet.NotAuthorized, packet.TopicNameInvalid, packet.QuotaExceeded,
		packet.PayloadFormatInvalid:
		return code
	}
	return packet.UnspecifiedError
}
