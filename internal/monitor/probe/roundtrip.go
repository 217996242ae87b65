package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// roundtrip runs a probe of the kind "roundtrip". It subscribes, publishes a message and receives it on the same
// connection.
func roundtrip(ctx context.Context, r *Run) error {
	c, err := r.subscriber(ctx, packet.Connect{CleanStart: true}, r.Filter())
	if err != nil {
		return err
	}
	m := r.message()
	sent, err := r.publish(ctx, c, m)
	if err != nil {
		return err
	}
	if err := r.arrival(ctx, c, sent, m); err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
