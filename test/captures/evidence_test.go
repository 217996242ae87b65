package captures

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// TestEvidenceBeforeGuesses: what the packets show is the cause, and then there is no guess.
func TestEvidenceBeforeGuesses(t *testing.T) {
	type invented = recorder.Invented
	f := func(kinds, want, unwanted string, write func(v *invented)) {
		t.Helper()
		var v invented
		write(&v)
		text, got := explain(v.Frames, nil)
		if got != kinds || !strings.Contains(text, want) || strings.Contains(text, unwanted) {
			t.Errorf("the problems are %q; want %q, with %q and without %q, in\n%s", got, kinds, want, unwanted, text)
		}
	}
	const guess, again = "a guess", "reconnects repeatedly"
	wildcard := []byte("\x30\x05\x00\x03a/+")
	good := publish("a", nil, 0)
	bye := []byte{0xE0, 0}
	subscribe := (&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}, {Filter: "a/#/b"}}}).Append(nil, packet.V311)

	f("malformed", "after a malformed packet from the client: MQTT 3.1.1 [MQTT-3.3.2-2]", guess, func(v *invented) {
		connected(v, device, "dev").Send(client, wildcard).Send(client, good).Close(server)
	})
	f("malformed", "the client reset the connection after a malformed packet from the server", guess, func(v *invented) {
		connected(v, device, "dev").Send(server, wildcard).Reset(client)
	})
	f("closed", guess, "after a malformed", func(v *invented) { // the server has tolerated it
		c := connected(v, device, "dev").Send(client, wildcard)
		v.Wait(8 * time.Second)
		c.Send(client, good).Close(server)
	})
	f("", "", "after a malformed", func(v *invented) { // the server has accepted a CONNECT with a reserved flag
		hello := connect("dev")
		hello[9] |= 1
		v.Open(device, 1883).Send(client, hello).Send(server, []byte(connack)).Close(server)
	})

	f("invalid-filter", `invalid filter "a/#/b"`, guess, func(v *invented) {
		connected(v, device, "dev").Send(client, subscribe).Send(client, good).Close(server)
	})
	f("invalid-filter", `invalid filter "a/#/b"`, "), and the", func(v *invented) {
		connected(v, device, "dev").Send(client, subscribe).Send(server, []byte{0x90, 4, 0, 1, 0, 0x80})
	})
	f("", "", "invalid filter", func(v *invented) { // the server accepts it
		connected(v, device, "dev").Send(client, subscribe).Send(server, []byte{0x90, 4, 0, 1, 0, 0}).Close(client)
	})

	f("", "ended by the client's DISCONNECT", "closed by the server", func(v *invented) {
		connected(v, device, "dev").Send(client, bye).Close(server)
	})
	f("", "the client closes the connection itself", guess, func(v *invented) { // a large message crosses the DISCONNECT
		for range 3 {
			connected(v, device, "dev").Send(client, bye).Send(server, publish("big", make([]byte, 900), 0)).Reset(client)
		}
	})
	f("no-connack", "a DISCONNECT before the CONNACK", guess, func(v *invented) {
		v.Open(device, 1883).Send(client, connect("dev")).Send(client, bye).Close(server)
	})
	f("client-disconnect", "the client sent a DISCONNECT: Packet too large (0x95)", guess, func(v *invented) {
		v.Open(device, 1883).Send(client, (&packet.Connect{Version: packet.V5, ClientID: "dev"}).Append(nil, 0)).
			Send(server, (&packet.Connack{}).Append(nil, packet.V5)).Send(client, []byte{0xE0, 1, 0x95}).Close(server)
	})

	inTurn := func(ids ...string) func(*invented) {
		return func(v *invented) {
			for _, id := range ids {
				connected(v, device, id).Reset(client)
			}
		}
	}
	f("", "192.0.2.7, 4 times", guess, inTurn("e1", "e2", "e3", "e4"))
	f("", "with changing identifiers, such as e1, e2, e3\n", guess, inTurn("e1", "e2", "e3", "e4"))
	f("", "", again, inTurn("a", "b", "c", "a"))
	f("", "", again, func(v *invented) { // three clients behind one router
		all := []*recorder.Conn{connected(v, device, "a"), connected(v, device, "b"), connected(v, device, "c")}
		for _, c := range all {
			c.Send(client, bye).Close(client)
		}
	})
}
