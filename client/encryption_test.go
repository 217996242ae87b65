package client_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// reversed is the simplest encryption: it reverses payloads, and refuses "bad".
type reversed struct{}

func reverse(b []byte) []byte {
	b = bytes.Clone(b)
	for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
		b[i], b[j] = b[j], b[i]
	}
	return b
}

func (reversed) Seal(_ string, b []byte) ([]byte, error)     { return reverse(b), nil }
func (reversed) SealWill(_ string, b []byte) ([]byte, error) { return reverse(b), nil }

var errBad = errors.New("bad")

func (reversed) Open(_ string, b []byte, _ bool) ([]byte, error) {
	if string(b) == "dab" {
		return nil, errBad
	}
	return reverse(b), nil
}

// TestEncryption passes payloads and the will through Options.Encryption. A refused message is acknowledged, but
// reaches no handler.
func TestEncryption(t *testing.T) {
	_, url := serve(t, broker.Options{})
	refused := make(chan error, 10)
	reader := connect(t, url, client.Options{
		Encryption: reversed{}, OnUndecryptable: func(_ *client.Received, err error) { refused <- err },
	})
	h, got := inbox()
	subscribe(t, reader, h, client.Filter("t/#", 1))
	plain := connect(t, url, client.Options{})
	hp, wire := inbox()
	subscribe(t, plain, hp, client.Filter("t/#", 1))

	writer := connect(t, url, client.Options{
		Encryption: reversed{}, Will: &packet.Will{Message: packet.Message{Topic: "t/will", Payload: []byte("gone"), PayloadFormat: 1}},
	})
	publish(t, writer, "t/a", "hello", 1)
	if m := next(t, got); string(m.Payload) != "hello" {
		t.Errorf("got payload %q, want hello", m.Payload)
	}
	if m := next(t, wire); string(m.Payload) != "olleh" {
		t.Errorf("on the wire: %q", m.Payload)
	}
	publish(t, plain, "t/a", "dab", 1)
	if err := <-refused; !errors.Is(err, errBad) {
		t.Error(err)
	}
	next(t, wire)
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	if m := next(t, got); string(m.Payload) != "gone" || m.PayloadFormat != 0 {
		t.Errorf("the will: %q, format %d", m.Payload, m.PayloadFormat)
	}
	if n := reader.Stats().Undecryptable; n != 1 {
		t.Errorf("%d messages were counted", n)
	}
}

// keyed is an encryption that opens nothing before a message on the topic "key".
type keyed struct {
	reversed
	has atomic.Bool
}

func (k *keyed) Open(topic string, b []byte, _ bool) ([]byte, error) {
	if topic == "key" {
		k.has.Store(true)
	}
	if topic != "busy" && !k.has.Load() {
		return nil, errBad
	}
	return reverse(b), nil
}

// TestResponseBehindItsKey checks that a response is not refused because it has overtaken its key.
func TestResponseBehindItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{
			Encryption: &keyed{}, OnMessage: func(*client.Received) { time.Sleep(time.Second) },
		}, packet.Connack{})
		defer c.Close()
		go func() {
			grantSubscribe(p)
			request := expect[*packet.Publish](p).Message()
			for _, topic := range []string{"busy", "key", request.ResponseTopic} {
				p.sendMessage(client.Message{Topic: topic, Correlation: request.Correlation, Payload: []byte("sey")}, packet.PublishOpts{})
			}
		}()
		if a, err := c.Request(ctx(t), &client.Message{Topic: "ask"}); err != nil || string(a.Payload) != "yes" {
			t.Errorf("got %v and %v, want the response", a, err)
		}
	})
}
