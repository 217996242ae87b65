package probe

import (
	"bytes"
	"context"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// request runs a probe of the kind "request". It sends a command to a device and waits for the answer. With MQTT 5.0,
// the command carries a response topic and correlation data. If a device ignores these properties, the first message
// that matches Check.Subscribe counts as the answer.
func request(ctx context.Context, r *Run) error {
	filter := r.Filter()
	m := r.message()
	c, err := r.subscriber(ctx, packet.Connect{CleanStart: true}, filter)
	if err != nil {
		return err
	}
	if !topic.HasWildcard(filter) {
		m.ResponseTopic = filter
		m.Correlation = []byte(r.nonce)
	}
	sent, err := r.publish(ctx, c, m)
	if err != nil {
		return err
	}
	_, err = r.await(ctx, c, Response, sent, func(p *packet.Publish) bool {
		if p.Retain() || (string(p.Topic()) == m.Topic && bytes.Equal(p.Payload(), m.Payload)) {
			return false // it may be the command itself
		}
		data, correlated := p.Property(packet.PropCorrelationData)
		return !correlated || string(data) == r.nonce
	})
	if err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
