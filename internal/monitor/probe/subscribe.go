package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// subscribe runs a probe of the kind "subscribe". It waits for a message from a device. Retained messages do not show
// that the device is alive, so they are ignored unless Check.Retained is set.
func subscribe(ctx context.Context, r *Run) error {
	c, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	if r.Retained && r.client.NoRetain {
		return r.fail(FailResponse, "the server does not support retained messages")
	}
	if err := r.subscribe(ctx, c, r.Filter()); err != nil {
		return err
	}
	begin := c.At
	if r.Retained { // it may arrive before the SUBACK
		begin = c.Wrote
	}
	if _, err := r.await(ctx, c, Response, begin, func(p *packet.Publish) bool { return p.Retain() == r.Retained }); err != nil {
		return err
	}
	return r.disconnect(ctx, c)
}
