package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

const stateAt = "$SYS/broker/connection/%s/state"

// bridge connects like a Mosquitto bridge.
func (r *running) bridge(id string, v packet.Version) *peer {
	r.t.Helper()
	name := fmt.Sprintf(stateAt, id)
	p, _ := r.connect(packet.Connect{
		Version: v, Bridge: v < packet.V5, CleanStart: true, ClientID: id,
		Will: &packet.Will{Message: packet.Message{Topic: name, Payload: []byte("0"), QoS: 1, Retain: true}},
	})
	p.send(pub(packet.Message{Topic: name, Payload: []byte("1"), QoS: 1, Retain: true}, 9))
	expect[*packet.Ack](p)
	return p
}

func TestBridgeState(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		for _, v := range []packet.Version{packet.V31, packet.V311, packet.V5} {
			id := fmt.Sprintf("edge.%d", v)
			p := r.bridge(id, v)
			s := r.client(fmt.Sprint("s", v))
			s.subscribe(fmt.Sprintf(stateAt, "+"), 1)
			if m := expect[*packet.Publish](s); string(m.Topic()) != fmt.Sprintf(stateAt, id) || string(m.Payload()) != "1" || !m.Retain() {
				t.Errorf("%v: got %v, want the retained state 1 of the bridge", v, m)
			}
			p.c.Close()
			if m := expect[*packet.Publish](s); string(m.Topic()) != fmt.Sprintf(stateAt, id) || string(m.Payload()) != "0" {
				t.Errorf("%v: after the end got %v", v, m)
			}
			s.send(&packet.Disconnect{})
			s.closed()
			r.sys.Delete(fmt.Sprintf(stateAt, id))
		}
	})
}

// TestBridgeStateOfOthers checks that a client may publish its own state below $SYS, but nothing else there.
func TestBridgeStateOfOthers(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	for _, x := range []struct{ id, topic, payload string }{
		{"a", fmt.Sprintf(stateAt, "b"), "1"},
		{"a", fmt.Sprintf(stateAt, "a"), "2"},
		{"a", fmt.Sprintf(stateAt, "a"), ""},
		{"a", fmt.Sprintf(stateAt, "a"), "10"},
		{"a", fmt.Sprintf(stateAt, "a") + "/x", "1"},
		{"a", "$SYS/broker/uptime", "1"},
		{"a/b", fmt.Sprintf(stateAt, "a/b"), "1"},
	} {
		p, _ := r.connect(packet.Connect{ClientID: x.id, CleanStart: true})
		p.send(pub(packet.Message{Topic: x.topic, Payload: []byte(x.payload), QoS: 1, Retain: true}, 1))
		if a := expect[*packet.Ack](p); a.Code != packet.NotAuthorized {
			t.Errorf("%+v: got %v, want NotAuthorized", x, a.Code)
		}
		q := r.dial(packet.V5)
		q.send(&packet.Connect{Version: packet.V5, ClientID: x.id, CleanStart: true,
			Will: &packet.Will{Message: packet.Message{Topic: x.topic, Payload: []byte(x.payload)}}})
		if a := expect[*packet.Connack](q); a.Code != packet.NotAuthorized {
			t.Errorf("will %+v: %v, want NotAuthorized", x, a.Code)
		}
	}
}

func TestBridgeStateNeedsTheRight(t *testing.T) {
	t.Parallel()
	name := fmt.Sprintf(stateAt, "a")
	r := start(t, Options{SysInterval: -1, Authorizer: &rules{deny: map[string]bool{name: true}, late: map[string]bool{}}})
	p := r.client("a")
	p.send(pub(packet.Message{Topic: name, Payload: []byte("1"), QoS: 1, Retain: true}, 1))
	if a := expect[*packet.Ack](p); a.Code != packet.NotAuthorized {
		t.Errorf("got %v, want NotAuthorized", a.Code)
	}
}

// TestBridgeWithDeniedState checks that a bridge works although the access rules deny its state. The will and the
// message are counted, but neither published nor remembered as a problem.
func TestBridgeWithDeniedState(t *testing.T) {
	t.Parallel()
	name := fmt.Sprintf(stateAt, "edge")
	for _, v := range []packet.Version{packet.V31, packet.V311, packet.V5} {
		acl := &rules{deny: map[string]bool{name: true, "secret": true}, late: map[string]bool{}}
		r := start(t, Options{SysInterval: -1, Authorizer: acl})
		r.bridge("edge", v)
		p := r.bridge("edge", v) // the takeover makes the first will due
		p.subscribe("t", 1)
		if _, published := r.sys.Get(name); published {
			t.Errorf("%v: the denied state was published", v)
		}
		if denied, dropped := r.stats.DeniedPublishes.Load(), r.stats.drops[DropDenied].Load(); denied != 4 || dropped != 2 {
			t.Errorf("%v: %d denied and %d dropped, want 4 and 2", v, denied, dropped)
		}
		if len(r.RecentLosses("edge"))+len(r.Denials("")) != 0 {
			t.Errorf("%v: got the losses %v and the denials %v, want none", v, r.RecentLosses("edge"), r.Denials(""))
		}
		p.send(message("secret", "1", 1, 2))
		expect[*packet.Ack](p)
		if log := r.logs.String(); len(r.RecentLosses("edge")) != 1 || !strings.Contains(log, "secret") {
			t.Errorf("%v: got the losses %v, want another denied message there and in the log:\n%s", v, r.RecentLosses("edge"), log)
		}
	}
}

// TestBridgeStatesAreBounded checks that many client identifiers do not fill the memory with states.
func TestBridgeStatesAreBounded(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, MaxMemory: 4 << 30})
	say := func(id string) packet.Reason {
		p := r.client(id)
		p.send(pub(packet.Message{Topic: fmt.Sprintf(stateAt, id), Payload: []byte("1"), QoS: 1, Retain: true}, 1))
		code := expect[*packet.Ack](p).Code
		p.c.Close()
		return code
	}
	r.bridges.Store(100*leastBridges - 1) // the limit with this much memory
	if code := say("last"); code != packet.Success {
		t.Errorf("got %v, want Success", code)
	}
	if code := say("one more"); code != packet.NotAuthorized {
		t.Errorf("got %v, want NotAuthorized", code)
	}
	if code := say("last"); code != packet.Success {
		t.Errorf("a state that is known: %v", code)
	}
	if log := r.logs.String(); !strings.Contains(log, "too many bridges") {
		t.Errorf("the log:\n%s", log)
	}
}

// TestBridgeDelivery checks that a bridge gets messages with their original RETAIN flag, and not its own messages.
func TestBridgeDelivery(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		for _, v := range []packet.Version{packet.V31, packet.V311} {
			b, _ := r.connect(packet.Connect{Version: v, Bridge: true, ClientID: fmt.Sprint("b", v), CleanStart: true})
			b.subscribe("t/#", 1)
			b.send(pub(packet.Message{Topic: "t/own", Payload: []byte("x")}, 0))
			p := r.client(fmt.Sprint("p", v))
			p.send(pub(packet.Message{Topic: "t/kept", Payload: []byte("x"), Retain: true}, 0),
				pub(packet.Message{Topic: "t/plain", Payload: []byte("x")}, 0))
			for _, want := range []string{"t/kept", "t/plain"} {
				if m := expect[*packet.Publish](b); string(m.Topic()) != want || m.Retain() != (want == "t/kept") {
					t.Errorf("%v: got %v, want %s", v, m, want)
				}
			}
			b.quiet()
			p.send(pub(packet.Message{Topic: "t/kept", Retain: true}, 0))
			expect[*packet.Publish](b)
		}
	})
}

// TestOldDevices checks identifiers over 23 bytes, which MQTT 3.1 devices use, and a Remaining Length with a fixed
// number of bytes.
func TestOldDevices(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		r.connect(packet.Connect{Version: packet.V31, CleanStart: true, ClientID: strings.Repeat("x", 35)})
		p := r.dial(packet.V311)
		p.raw([]byte("\x10\x8D\x80\x80\x00\x00\x04MQTT\x04\x02\x00\x00\x00\x01a"))
		if a := expect[*packet.Connack](p); a.Code != packet.Success {
			t.Fatalf("got %v, want Success", a.Code)
		}
		p.raw([]byte("\x82\x86\x80\x00\x00\x01\x00\x01t\x01" + "\x30\x84\x00\x00\x01tx"))
		expect[*packet.Suback](p)
		if m := expect[*packet.Publish](p); string(m.Payload()) != "x" {
			t.Errorf("got %v, want the payload 'x'", m)
		}
	})
}
