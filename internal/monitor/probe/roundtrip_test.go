package probe

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestRoundtrip(t *testing.T) {
	address := startBroker(t, broker.Options{})
	for q := range packet.QoS(3) {
		r := once(t, Check{Target: address, QoS: &q, Assert: []string{"delivery < 30s", "granted_qos == " + string(rune('0'+q))}})
		if r.Class != OK {
			t.Errorf("QoS %d: got %+v, want a successful run", q, r)
		}
	}
}
