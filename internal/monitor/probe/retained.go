package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// retained runs a probe of the kind "retained". It publishes a retained message, replaces it, and checks that a new
// subscription receives the replacement. The message is removed afterwards.
func retained(ctx context.Context, r *Run) error {
	c, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	if r.client.NoRetain {
		return r.fail(FailResponse, "the server does not support retained messages")
	}
	m := r.message()
	m.Retain = true
	m.HasExpiry = true
	m.Expiry = sessionExpiry
	if r.ownTopic { // other subscribers are not affected
		old := *m
		old.Payload = append([]byte("old "), m.Payload...)
		if _, err := r.publish(ctx, c, &old); err != nil {
			return err
		}
	}
	if _, err := r.publish(ctx, c, m); err != nil {
		return err
	}
	if err := r.subscribe(ctx, c, r.Filter()); err != nil {
		return err
	}
	p, err := r.await(ctx, c, Delivery, c.Wrote, func(p *packet.Publish) bool { return p.Retain() && string(p.Topic()) == m.Topic })
	if err != nil {
		return err
	}
	if err := r.checkPayload("an outdated message is retained", p.Payload(), m.Payload); err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
