package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// publish runs a probe of the kind "publish": it publishes a message and waits for the acknowledgement.
func publish(ctx context.Context, r *Run) error {
	c, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	if _, err := r.publish(ctx, c, r.message()); err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
