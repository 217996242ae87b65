package api

import (
	"net/http"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/server/leaf"
)

func TestLeaf(t *testing.T) {
	if _, err := call[Leaf](newWorld(t), "leaf", nil); status(err) != http.StatusNotFound {
		t.Errorf("without a leaf: %v", err)
	}
	w := newWorld(t, func(o *Options) {
		var err error
		if o.Leaf, err = leaf.Open(t.Context(), o.Broker, leaf.Options{Name: "oslo", Out: []string{"kept"}}); err == nil {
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
