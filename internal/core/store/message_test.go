package store

import (
	"bytes"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestAStampedMessageIsCopiedOnce(t *testing.T) {
	need.NoRace(t)
	m := &packet.Message{Topic: "t", Payload: []byte("payload"), QoS: 1}
	plain := packet.AppendMessage(nil, m, packet.V5, packet.PublishOpts{QoS: 1, ID: 7})
	parse := func(stored []byte) *packet.Publish {
		p, err := ParseMessage(stored, packet.V5)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	stamped := Stamp{Millis: 1}.Append(slices.Clone(plain))
	without := testing.AllocsPerRun(100, func() { parse(plain) })
	with := testing.AllocsPerRun(100, func() { parse(stamped) })
	if with > without+1 { // the view of the stored bytes
		t.Errorf("%v allocations with a stamp, %v without", with, without)
	}
	p := parse(stamped)
	clear(stamped)
	if !bytes.Equal(p.Bytes(), plain) {
		t.Errorf("the message shares the stored bytes: %q", p.Bytes())
	}
}
