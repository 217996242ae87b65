package api

import (
	"errors"
	"net/http"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
)

func TestLeaf(t *testing.T) {
	if _, err := call[Leaf](newWorld(t), "leaf", nil); status(err) != http.StatusNotFound {
		t.Errorf("without a leaf: %v", err)
	}
	w := newWorld(t, func(o *Options) {
		o.Leaf = bridge.Leaf{Name: "oslo", Out: []string{"kept"}}.Link(bridge.Environment{Broker: o.Broker})
		spec := o.Leaf.Spec()
		session := o.Broker.Forward(spec.SessionID)
		err := errors.Join(session.Reserve(spec.MaxQueued), session.Subscribe(t.Context(), spec.Filters))
		if err == nil {
			err = o.Broker.Publish(t.Context(), broker.Message{Topic: "kept", QoS: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if got := must[Leaf](w, "leaf", nil); got.Name != "oslo" || got.State != "down" || got.Queued != 1 {
		t.Errorf("got %+v", got)
	}
}
