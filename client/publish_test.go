package client_test

import (
	"errors"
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

// TestMosquittoSizeLimit checks that a reason code that the standard does not allow here fails only its message.
func TestMosquittoSizeLimit(t *testing.T) {
	for q, kind := range map[packet.QoS]packet.Type{1: packet.PUBACK, 2: packet.PUBREC} {
		err := publishWithAnswer(t, q, packet.Ack{Kind: kind, Code: packet.PacketTooLarge})
		if e, ok := errors.AsType[*client.ReasonError](err); !ok || e.Code != packet.PacketTooLarge {
			t.Errorf("%v: got %v, want %v", kind, err, packet.PacketTooLarge)
		}
	}
}

// publishWithAnswer publishes a message to a server that answers with a, and returns the result.
func publishWithAnswer(t *testing.T, q packet.QoS, a packet.Ack) error {
	result := errors.New("no result")
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
		defer c.Close()
		done := func(_ client.Receipt, err error) { result = err }
		if err := c.PublishAsync(t.Context(), &client.Message{Topic: "x", QoS: q}, done); err != nil {
			t.Fatal(err)
		}
		a.ID = expect[*packet.Publish](p).ID
		p.send(&a)
		synctest.Wait()
	})
	return result
}

func TestMochiPuback(t *testing.T) {
	a := packet.Ack{Kind: packet.PUBACK, Code: 0x01, User: []packet.UserProperty{{Key: "k", Value: "v"}}}
	if err := publishWithAnswer(t, 1, a); err != nil {
		t.Errorf("got %v, want success", err)
	}
}
