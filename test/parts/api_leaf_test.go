package parts_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/test/apitest"
	"github.com/myelin-mqtt/myelin/test/parts"
)

func TestLeaf(t *testing.T) {
	t.Parallel()
	if _, err := call[forwards.Leaf](newWorld(t), "leaf", nil); apitest.Status(err) != http.StatusNotFound {
		t.Errorf("without a leaf: %v", err)
	}
	w := newWorld(t, func(p *parts.APIs, b *broker.Broker) {
		p.Forwards.Leaf = bridge.Leaf{Name: "oslo", Out: []string{"kept"}, MaxQueued: 1 << 20}.Link(bridge.Environment{Broker: b})
		spec := p.Forwards.Leaf.Spec()
		session := privileged.Of(b).Forward(spec.SessionID)
		err := errors.Join(session.Reserve(spec.MaxQueued), session.Subscribe(t.Context(), spec.Filters))
		if err == nil {
			err = b.Publish(t.Context(), broker.Message{Topic: "kept", QoS: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if got := must[forwards.Leaf](w, "leaf", nil); got.Name != "oslo" || got.State != "down" || got.Queued != 1 {
		t.Errorf("got %+v, want the leaf oslo, down, with 1 message queued", got)
	}
}
