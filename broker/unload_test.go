package broker

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestMessagesInFlightLeaveTheMemoryWithTheirClient(t *testing.T) {
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		x.start()
		camera := x.connect(0, packet.Connect{ClientID: "camera"})
		viewer := x.reader("viewer", "picture", 3600)
		payloads := []string{strings.Repeat("a", 100_000), "small", strings.Repeat("b", 200_000)}
		var ids []uint16
		for _, payload := range payloads {
			camera.publishAcked(pub(packet.Message{Topic: "picture", Payload: []byte(payload), QoS: 1}, 1))
			ids = append(ids, expect[*packet.Publish](viewer).ID)
		}
		for range 2 {
			x.drop(viewer)
			if memory := x.nodes[0].memoryOf("viewer"); memory > 100 {
				t.Errorf("the absent client holds %d bytes", memory)
			}
			viewer = x.connect(0, packet.Connect{ClientID: "viewer", SessionExpiry: 3600})
			for i, payload := range payloads {
				if m := expect[*packet.Publish](viewer); string(m.Payload()) != payload || m.ID != ids[i] || !m.Dup() {
					t.Fatalf("got %v, want %d bytes again with the identifier %d", m, len(payload), ids[i])
				}
			}
			x.nodes[0].optional.cacher.ReleaseCaches() // the second round reads from the disk
		}
	})
}
