package client_test

import (
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestQueuePrefix plays EMQX, which sends the messages of $queue/FILTER without the prefix.
func TestQueuePrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
		defer c.Close()
		h, got := inbox()
		go func() { _, _ = c.Subscribe(t.Context(), h, client.Filter("$queue/data/+", 0)) }()
		expect[*packet.Subscribe](p)
		for _, name := range []string{"other/a", "data/a", "$queue/data/b"} {
			p.sendMessage(client.Message{Topic: name}, packet.PublishOpts{})
		}
		for _, want := range []string{"data/a", "$queue/data/b"} {
			if m := next(t, got); m.Topic != want {
				t.Fatalf("got %s, want %s", m.Topic, want)
			}
		}
	})
}
