package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// connect runs a probe of the kind "connect": it connects and disconnects.
func connect(ctx context.Context, r *Run) error {
	c, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
