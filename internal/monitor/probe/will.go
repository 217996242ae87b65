package probe

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/packet"
)

// will runs a probe of the kind "will". It aborts a client's connection and waits for the client's will message.
func will(ctx context.Context, r *Run) error {
	sub, err := r.subscriber(ctx, packet.Connect{CleanStart: true}, r.Filter())
	if err != nil {
		return err
	}
	m := r.message()
	sealed, err := r.encrypt(m, (*encryption.Device).SealWill)
	if err != nil {
		return err
	}
	c, err := r.connect(ctx, packet.Connect{CleanStart: true, Will: &packet.Will{Message: *sealed}})
	if err != nil {
		return err
	}
	r.Result.PublishBytes = len(m.Payload)
	died := time.Now()
	c.Abort()
	if err := r.arrival(ctx, sub, died, m); err != nil {
		return err
	}
	return r.disconnect(ctx, sub)
}
