package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/packet"
)

// session runs a probe of the kind "session". It subscribes and disconnects, publishes messages with another client,
// reconnects, and checks that the server has queued every message.
func session(ctx context.Context, r *Run) error {
	k := packet.Connect{ClientID: r.client.NewID(), SessionExpiry: sessionExpiry}
	sub, err := r.subscriber(ctx, k, r.Filter())
	if err != nil {
		return err
	}
	if err := r.disconnect(ctx, sub); err != nil {
		return err
	}
	pub, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	t := r.tally(10)
	for _, m := range r.numbered(t) {
		if _, err := r.publish(ctx, pub, m); err != nil {
			return err
		}
	}
	if sub, err = r.resume(ctx, k, map[uint16]bool{}); err != nil {
		return err
	}
	begin := sub.Wrote
	if err := r.gather(ctx, t, r.Limit(Delivery), t.complete, sub); err != nil {
		return err
	}
	if err := r.settle(ctx, t, begin, sub); err != nil {
		return err
	}
	return r.disconnect(ctx, sub)
}
