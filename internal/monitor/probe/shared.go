package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// shared implements the kind shared: two members of a shared subscription must together receive each message once.
func shared(ctx context.Context, r *Run) error {
	var members []*raw.Conn
	for range 2 {
		c, err := r.subscriber(ctx, packet.Connect{CleanStart: true}, "$share/"+r.nonce+"/"+r.filter())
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
	r.enter(Delivery)
	if err := r.gather(ctx, t, r.limit(Delivery), t.complete, members...); err != nil {
		return err
	}
	if err := r.settle(ctx, t, begin, members...); err != nil {
		return err
	}
	if t.duplicated > 0 && !r.asserts("duplicated") { // [MQTT-4.8.2-4] gives each to one
		return r.fail(FailResponse, "%d of %d messages were sent to both members", t.duplicated, len(t.seen))
	}
	return r.disconnect(ctx, pub)
}
