package homes

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// client is a stored user that publishes. It has no keep-alive, which a jump would exceed.
type client struct {
	*server
	id       string
	user     string
	password string
	status   string // the topic of "online" and of its will, if any
	conn     net.Conn
}

func (s *server) newClient(user, kind, status string) *client {
	var added struct{ Password string }
	s.call("POST", "access/users", object{"user": user, "kind": kind, "plain": true}, &added)
	c := &client{server: s, id: user, user: user, password: added.Password, status: status}
	s.t.Cleanup(c.drop)
	return c
}

// changeID gives the client another identifier for its next connection. It still begins with the user's name.
func (c *client) changeID() { c.id = fmt.Sprintf("%s_%08x", c.user, crc32.ChecksumIEEE([]byte(c.id))) }

func (c *client) connect() {
	c.drop()
	conn, err := net.Dial("tcp", c.address["1883"])
	must(c.t, err)
	c.conn = conn
	p := packet.Connect{
		Version: packet.V311, CleanStart: true, ClientID: c.id,
		Username: c.user, HasUsername: true, Password: []byte(c.password), HasPassword: true,
	}
	if c.status != "" {
		p.Will = &packet.Will{Message: packet.Message{Topic: c.status, Payload: []byte("offline"), Retain: true}}
	}
	c.send(p.Append(nil, packet.V311))
	got := make([]byte, 4)
	_, err = io.ReadFull(c.conn, got)
	if want := new(packet.Connack).Append(nil, packet.V311); err != nil || !bytes.Equal(got, want) {
		c.t.Fatalf("%s got the CONNACK % x and the error %v, want % x", c.user, got, err, want)
	}
	if c.status != "" {
		c.publish(c.status, "online", true)
	}
}

// publish does not wait for the broker. The next jump does.
func (c *client) publish(topic, payload string, retain bool) {
	m := packet.Message{Topic: topic, Payload: []byte(payload), Retain: retain}
	c.send(packet.AppendMessage(nil, &m, packet.V311, packet.PublishOpts{Retain: retain}))
}

func (c *client) send(b []byte) {
	must(c.t, c.conn.SetDeadline(time.Now().Add(patience)))
	_, err := c.conn.Write(b)
	must(c.t, err)
}

func (c *client) ping() {
	if c.conn == nil {
		return
	}
	c.send([]byte{byte(packet.PINGREQ) << 4, 0})
	_, err := io.ReadFull(c.conn, make([]byte, 2))
	must(c.t, err)
}

func (c *client) disconnect() {
	c.send(new(packet.Disconnect).Append(nil, packet.V311))
	c.drop()
}

func (c *client) drop() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
