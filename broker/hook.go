package broker

import (
	"fmt"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
	"github.com/myelin-mqtt/myelin/packet"
)

// The hook sees a message or will when it has passed all checks. It consists of Options.OnPublish, the setting
// `messages` (message_rules.go) and Options.Sparkplug, in this order.

// collectHooked applies the hook to a message, and then publishes or refuses it.
func (c *conn) collectHooked(w *worker, in *incoming, p *packet.Publish, v sess.Verdict) error {
	m, code, why := w.hookAndTrack(c.sharedClient(), p)
	if code.Failed() || (w.opts.Sparkplug && sparkplug.IsBirth(m.Topic())) {
		if err := c.endRunBefore(w, p, v); err != nil {
			return err
		}
		if code.Failed() {
			w.b.recordRefusal(c.s, p, DropHook, "", "cause", why)
			c.ackDropped(w, p, v, code)
			return nil
		}
		w.retainBirth(c.sharedClient(), m)
	}
	return c.collect(w, in, m, w.match(m.Topic()), v)
}

// hookAndTrack is like hook, and tracks the message if its rule says so. That does not apply to wills.
func (w *worker) hookAndTrack(from *Client, p *packet.Publish) (_ *packet.Publish, _ packet.Reason, why string) {
	m, code, why := w.hook(from, p)
	if code.Failed() {
		return nil, code, why
	}
	m, err := w.b.trackByRule(w.opts, m, from.ID)
	if err != nil {
		return nil, packet.TopicNameInvalid, err.Error()
	}
	return m, packet.Success, ""
}

// hookWill applies the hook to a will. It returns the message to publish, or nil if the will is refused.
func (w *worker) hookWill(s *session, will *sessionWill) *packet.Publish {
	m, code, why := w.hook(will.client, will.Msg)
	switch {
	case code.Failed():
		w.b.recordRefusal(s, will.Msg, DropHook, "", "cause", why, "will", true)
		return nil
	case w.opts.Sparkplug:
		return w.stampDeath(m)
	}
	return m
}

// hook passes p to Options.OnPublish, applies its rule, and returns the message to publish. If the message is refused,
// hook returns a reason code and an explanation instead.
func (w *worker) hook(from *Client, p *packet.Publish) (_ *packet.Publish, _ packet.Reason, why string) {
	if w.opts.OnPublish != nil {
		m := p.Message()
		if code := w.opts.OnPublish(from, m); code.Failed() {
			return nil, refusalCode(code), "OnPublish returned " + code.String()
		}
		m.QoS = p.QoS()
		changed, err := packet.NewPublish(m, w.now)
		if err != nil {
			return nil, packet.ImplementationSpecificError, "OnPublish made it invalid: " + err.Error()
		}
		changed.ID = p.ID
		p = changed
	}
	if w.opts.isClosedTopic(p.Topic()) {
		return nil, packet.NotAuthorized, fmt.Sprintf("%q is one of the %s", p.Topic(), closedTopics)
	}
	p, err := w.b.applyMessageRule(w.opts, from, p, w.nowNano)
	if err != nil {
		return nil, packet.ImplementationSpecificError, "the setting messages made it invalid: " + err.Error()
	}
	return p, packet.Success, ""
}

// refusalCode returns code if a PUBACK or PUBREC may carry it, and otherwise UnspecifiedError. [MQTT-3.4.2-1]
func refusalCode(code packet.Reason) packet.Reason {
	switch code {
	case packet.ImplementationSpecificError, packet.NotAuthorized, packet.TopicNameInvalid, packet.QuotaExceeded,
		packet.PayloadFormatInvalid:
		return code
	}
	return packet.UnspecifiedError
}
