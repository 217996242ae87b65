package recorder

import (
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Exercise is a conversation with every type of packet that a version has, in both directions if the protocol allows
// it. The server must accept the user ada with the password "secret". conn is closed at the end. It returns the packets
// that were sent and received, in the order of the client.
func Exercise(conn net.Conn, v packet.Version) (all []Seen, err error) {
	defer conn.Close() //nolint:errcheck // the server may have closed it before
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	x := &exercise{conn: conn, v: v}
	topic := fmt.Sprintf("exercise/%v/%s", v, "ü")
	user := []packet.UserProperty{{Key: "color", Value: "blue"}}
	will := &packet.Will{Message: packet.Message{Topic: "gone", Payload: []byte("x"), QoS: 1, User: user}, Delay: 5}
	x.send(&packet.Connect{
		Version: v, ClientID: "exercise-" + v.String(), CleanStart: true, KeepAlive: 60, Will: will, Username: "ada", HasUsername: true,
		Password: []byte("secret"), HasPassword: true, AliasMax: 5, RequestProblemInfo: true, User: user, SessionExpiry: 30,
	})
	x.await(packet.CONNACK)
	filters := []packet.Subscription{{Filter: topic, Options: 2}, {Filter: "b/+", Options: 1}}
	x.send(&packet.Subscribe{ID: 1, SubID: 7, Filters: filters, User: user})
	x.await(packet.SUBACK)
	for qos := range packet.QoS(3) {
		m := &packet.Message{Topic: topic, Payload: fmt.Appendf(nil, `{"qos": %d}`, qos), User: user}
		if v >= packet.V5 {
			m.ContentType = "application/json"
			m.ResponseTopic = "re/ply"
			m.Correlation = []byte{0, 255}
			m.HasExpiry = true
			m.Expiry = 60
			m.PayloadFormat = 1
		}
		id := 10 + uint16(qos)
		x.write(packet.AppendMessage(nil, m, v, packet.PublishOpts{QoS: qos, ID: id, Expiry: 60}))
		x.deliver(qos)
	}
	long := &packet.Message{Topic: topic, Payload: make([]byte, 20_000)}
	x.write(packet.AppendMessage(nil, long, v, packet.PublishOpts{}))
	x.deliver(0)
	x.send(&packet.Pingreq{})
	x.await(packet.PINGRESP)
	x.send(&packet.Unsubscribe{ID: 3, Filters: []string{topic, "none"}, User: user})
	x.await(packet.UNSUBACK)
	if v >= packet.V5 {
		x.send(&packet.Auth{Code: packet.Reauthenticate, Method: "SCRAM-SHA-256", Data: []byte("token")})
		x.await(packet.DISCONNECT) // there was no authentication to repeat
	} else {
		x.send(&packet.Disconnect{})
	}
	if x.err != nil {
		return x.all, fmt.Errorf("MQTT %v: %w", v, x.err)
	}
	_, _ = io.Copy(io.Discard, conn) // until the server closes it, too
	return x.all, nil
}

// Seen is a packet of an exercise.
type Seen struct {
	FromClient bool
	Text       string // of Packet.String, with the topic that an alias stands for
	Size       int
}

type exercise struct {
	conn  net.Conn
	v     packet.Version
	buf   []byte
	alias []byte // the topic that it stands for
	all   []Seen
	err   error
}

func (x *exercise) send(p packet.Packet) { x.write(p.Append(nil, x.v)) }

func (x *exercise) write(b []byte) {
	if x.err != nil {
		return
	}
	x.note(true, b)
	_, x.err = x.conn.Write(b)
}

func (x *exercise) note(fromClient bool, b []byte) packet.Packet {
	p, _, err := packet.Parse(b, 0, x.v)
	if err != nil {
		x.err = err
		return nil
	}
	if m, ok := p.(*packet.Publish); ok && m.Alias != 0 { // the server uses one alias
		if len(m.Topic()) > 0 {
			x.alias = m.Topic()
		} else {
			m.SetTopic(x.alias)
		}
	}
	x.all = append(x.all, Seen{fromClient, p.String(), len(b)})
	return p
}

// deliver waits for the message and its acknowledgements, and acknowledges it.
func (x *exercise) deliver(qos packet.QoS) {
	want := [][]packet.Type{
		{packet.PUBLISH}, {packet.PUBACK, packet.PUBLISH}, {packet.PUBREC, packet.PUBCOMP, packet.PUBLISH, packet.PUBREL},
	}[qos]
	for len(want) > 0 && x.err == nil {
		p := x.await(want...)
		if p == nil {
			return
		}
		want = slices.DeleteFunc(want, func(t packet.Type) bool { return t == p.Type() })
		switch p := p.(type) {
		case *packet.Publish:
			if p.QoS() > 0 {
				x.send(&packet.Ack{Kind: map[packet.QoS]packet.Type{1: packet.PUBACK, 2: packet.PUBREC}[p.QoS()], ID: p.ID})
			}
		case *packet.Ack:
			switch p.Kind {
			case packet.PUBREC:
				x.send(&packet.Ack{Kind: packet.PUBREL, ID: p.ID})
			case packet.PUBREL:
				x.send(&packet.Ack{Kind: packet.PUBCOMP, ID: p.ID})
			}
		}
	}
}

// await reads the next packet, which must have one of the types.
func (x *exercise) await(types ...packet.Type) packet.Packet {
	for x.err == nil {
		n, _, err := packet.Frame(x.buf, 0)
		if err != nil {
			x.err = err
			return nil
		}
		if n > 0 {
			b := x.buf[:n:n]
			x.buf = x.buf[n:]
			p := x.note(false, b)
			if p != nil && !slices.Contains(types, p.Type()) {
				x.err = fmt.Errorf("got %v, want one of %v", p, types)
			}
			return p
		}
		b := make([]byte, 32<<10)
		if n, err = x.conn.Read(b); err != nil && n == 0 {
			x.err = fmt.Errorf("wait for %v: %w", types, err)
		}
		x.buf = append(x.buf, b[:n]...)
	}
	return nil
}
