package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestSubscribeRetained returns only the retained messages of its filter, and asks again if the connection was lost
// before they came.
func TestSubscribeRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, p := connectToFake(t, client.Options{MinBackoff: time.Millisecond}, packet.Connack{})
		defer c.Close()
		done := make(chan struct{})
		go func() {
			defer close(done)
			got, err := c.SubscribeRetained(t.Context(), func(*client.Received) {}, client.Filter("a/+", 1))
			if err != nil || len(got) != 1 || got[0].Topic != "a/kept" {
				t.Errorf("got %v, %v, want the message on a/kept", got, err)
			}
		}()
		grant := func(q packet.QoS) {
			s := expect[*packet.Subscribe](p)
			if got := s.Filters[0].Options.QoS(); got != q {
				t.Errorf("got a subscription with QoS %d, want %d", got, q)
			}
			p.send(&packet.Suback{ID: s.ID, Codes: []packet.Reason{packet.Reason(q)}})
		}
		grant(0)
		_ = p.c.Close()
		p, _ = f.accept(packet.Connack{SessionPresent: true})
		grant(1)
		grant(0)
		for _, m := range []client.Message{{Topic: "a/kept", Retain: true}, {Topic: "a/live"}, {Topic: "b/kept", Retain: true}} {
			p.sendMessage(m, packet.PublishOpts{Retain: m.Retain})
		}
		grant(1)
		<-done
	})
}
