package broker

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestSysReachesDurableSessions checks that durable sessions get $SYS topics, even if QoS 0 messages are queued.
func TestSysReachesDurableSessions(t *testing.T) {
	t.Parallel()
	for _, queued := range []bool{false, true} {
		r := start(t, Options{SysInterval: time.Hour, Queue: QueueOptions{QoS0: queued}})
		s, _ := r.connect(durable("s"))
		s.subscribe("$SYS/broker/test", 0)
		tt := r.borrow()
		tt.setSys("$SYS/broker/test", "1")
		r.giveBack(tt)
		if m := expect[*packet.Publish](s); string(m.Payload()) != "1" {
			t.Errorf("got %v", m)
		}
	}
}
