package main

import (
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestRule(t *testing.T) {
	from := &broker.Client{ID: "porch"}
	if code := rule(from, &broker.Message{Topic: "sensors/a", Payload: []byte("{")}); code != packet.PayloadFormatInvalid {
		t.Errorf("broken JSON gets %v", code)
	}
	m := &broker.Message{Topic: "sensors/a", Payload: []byte("21.5"), User: []packet.UserProperty{{Key: "sender", Value: "forged"}}}
	if code := rule(from, m); code != packet.Success || !slices.Equal(m.User, []packet.UserProperty{{Key: "sender", Value: "porch"}}) {
		t.Errorf("got %v and %v", code, m.User)
	}
}
