package client_test

import (
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestDefaultWindow checks that a burst with QoS 2 keeps to the usual limit of a server that cannot announce one.
func TestDefaultWindow(t *testing.T) {
	for _, x := range []struct {
		version packet.Version
		qos     packet.QoS
		limit   uint16
		want    int
	}{{packet.V311, 2, 0, 20}, {packet.V311, 2, 30, 30}, {packet.V311, 1, 0, 50}, {packet.V5, 2, 0, 50}} {
		synctest.Test(t, func(t *testing.T) {
			_, c, _ := connectToFake(t, client.Options{Version: x.version, MaxInflight: x.limit}, packet.Connack{})
			defer c.Close()
			for range 50 {
				if err := c.PublishAsync(t.Context(), &client.Message{Topic: "x", QoS: x.qos}, nil); err != nil {
					t.Fatal(err)
				}
			}
			if got := c.Stats().Inflight; got != x.want {
				t.Errorf("%+v: %d messages are in flight", x, got)
			}
		})
	}
}
