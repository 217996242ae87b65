package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// shared runs a probe of the kind "shared". It checks that each message reaches exactly one of the two members of a
// shared subscription.
func shared(ctx context.Context, r *Run) error {
	var members []*raw.Conn
	for range 2 {
		c, err := r.subscriber(ctx, packet.Connect{CleanStart: true}, "$share/"+r.nonce+"/"+r.Filter())
		if err != nil {
			return err
		}
		members = append(members, c)
	}
	pub, err := r.connect(ctx, packet.Connect{CleanStart: true})
	if err != nil {
		return err
	}
	t := r.tally(10)
	begin, err := r.publish(ctx, pub, r.numbered(t)...)
	if err != nil {
		return err
	}
	r.Enter(Delivery)
	if err := r.gather(ctx, t, r.Limit(Delivery), t.complete, members...); err != nil {
		return err
	}
	if err := r.settle(ctx, t, begin, members...); err != nil {
		return err
	}
	// Each message must go to only one member [MQTT-4.8.2-4].
	if t.duplicated > 0 && !r.asserts("duplicated") {
		return r.fail(FailResponse, "%d of %d messages were sent to both members", t.duplicated, len(t.seen))
	}
	return r.disconnect(ctx, pub)
}
