//go:build unix

package released

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// decades is a time in seconds that does not pass while the archives are in use.
const decades = 50 * 365 * 24 * 3600

// conn is a client that ends the test at an error.
type conn struct {
	*raw.Conn
	*site
}

func durable(id string) packet.Connect {
	return packet.Connect{ClientID: id, SessionExpiry: math.MaxUint32}
}

func (b *server) connect(k packet.Connect) conn {
	b.Helper()
	c, err := b.tryConnect(k)
	b.must(err)
	return c
}

func (b *server) tryConnect(k packet.Connect) (conn, error) {
	b.Helper()
	target, err := dial.Parse("mqtt://" + b.address)
	b.must(err)
	client := raw.Client{Server: target, Version: packet.V5, ConnectTimeout: wait.Patience, Timeout: wait.Patience, MaxPacket: 1 << 20}
	k.KeepAlive = 600
	var c *raw.Conn
	wait.Until(b.T, "an available server", func() bool { // a cluster on a busy machine asks clients to try again
		c, err = client.Connect(b.Context(), k)
		refusal, refused := errors.AsType[*raw.RefusedError](err)
		return !refused || refusal.Code != packet.ServerUnavailable
	})
	if err == nil {
		b.Cleanup(c.Abort)
	}
	return conn{c, b.site}, err
}

// visit connects without a durable session.
func (b *server) visit(id string) conn {
	b.Helper()
	return b.connect(packet.Connect{ClientID: id, CleanStart: true})
}

// resume connects to a session that must exist.
func (b *server) resume(k packet.Connect) conn {
	b.Helper()
	c := b.connect(k)
	if !c.Connack.SessionPresent {
		b.Fatalf("the session of %s is gone", k.ClientID)
	}
	return c
}

func (c conn) subscribe(filter string, o packet.SubOptions, id uint32) conn {
	c.Helper()
	_, err := c.SubscribeAs(c.Context(), packet.Subscribe{SubID: id, Filters: []packet.Subscription{{Filter: filter, Options: o}}})
	c.must(err)
	return c
}

// marked subscribes to the topic on which the client learns that no more messages come, see finish.
func (c conn) marked() conn {
	c.Helper()
	return c.subscribe("end/"+c.ID, 2, 0)
}

// leave disconnects, and waits until the broker has closed the connection.
func (c conn) leave(code packet.Reason) {
	c.Helper()
	c.must(c.Send(c.Context(), &packet.Disconnect{Code: code}))
	_, err := c.AwaitClose(c.Context(), "the DISCONNECT")
	c.must(err)
}

// publish sends messages, and completes their handshakes.
func (c conn) publish(all ...packet.Message) {
	c.Helper()
	var ids [3][]uint16
	for _, m := range all {
		id, err := c.SendPublish(c.Context(), &m)
		c.must(err)
		ids[m.QoS] = append(ids[m.QoS], id)
	}
	c.must(c.CompleteAll(c.Context(), 1, ids[1]))
	c.must(c.CompleteAll(c.Context(), 2, ids[2]))
}

func (c conn) next() *packet.Publish {
	c.Helper()
	p, err := c.NextMessage(c.Context())
	c.must(err)
	return p
}

func (c conn) ack(kind packet.Type, id uint16) {
	c.Helper()
	c.must(c.Send(c.Context(), &packet.Ack{Kind: kind, ID: id}))
}

// await waits for an acknowledgement that reports success.
func (c conn) await(kind packet.Type, id uint16) {
	c.Helper()
	a, err := c.AwaitAck(c.Context(), kind, id)
	c.must(err)
	if a.Code.Failed() {
		c.Errorf("%s got %v, want success", c.ID, a)
	}
}

// expect checks that the client gets these messages and no others. It returns them.
func (c conn) expect(from conn, want ...delivery) []*packet.Publish {
	c.Helper()
	got, err := c.Collect(c.Context(), len(want))
	if err == nil {
		got = append(got, c.finish(from)...)
	}
	c.compare(c.ID, got, want)
	c.must(err)
	return got
}

// finish returns the messages that still wait for the client: those that arrive before one that is published now.
func (c conn) finish(from conn) (got []*packet.Publish) {
	c.Helper()
	from.publish(message("end/"+c.ID, 2, "end"))
	c.must(c.Each(c.Context(), func(p *packet.Publish) bool {
		got = append(got, p)
		return string(p.Topic()) != "end/"+c.ID
	}))
	return got[:len(got)-1]
}

// poll returns the messages that arrive within a moment.
func (c conn) poll() (got []*packet.Publish) {
	c.Helper()
	for {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Millisecond)
		p, err := c.NextMessage(ctx)
		cancel()
		if err == context.DeadlineExceeded {
			return got
		}
		c.must(err)
		c.must(c.Acknowledge(c.Context(), p))
		got = append(got, p)
	}
}

func message(topic string, qos packet.QoS, payload string) packet.Message {
	return packet.Message{Topic: topic, QoS: qos, Payload: []byte(payload)}
}

func retained(topic string, qos packet.QoS, payload string) packet.Message {
	m := message(topic, qos, payload)
	m.Retain = true
	return m
}

// numbered returns n messages of one topic.
func numbered(topic string, qos packet.QoS, n int) (all []packet.Message) {
	for i := range n {
		all = append(all, message(topic, qos, fmt.Sprintf("%d of %d with QoS %d", i+1, n, qos)))
	}
	return all
}

func withProperties(m packet.Message) packet.Message {
	m.PayloadFormat, m.ContentType, m.ResponseTopic, m.Correlation = 1, "text/plain", "answers", []byte{0, 1, 255}
	m.User = []packet.UserProperty{{Key: "b", Value: "1"}, {Key: "a", Value: "2"}, {Key: "b", Value: "3"}}
	m.Expiry, m.HasExpiry = decades, true
	return m
}

// delivery is a message as a subscriber sees it.
type delivery struct {
	packet.Message
	subIDs []uint32
}

// through returns messages as they arrive through subscriptions with these identifiers.
func through(all []packet.Message, subIDs ...uint32) (d []delivery) {
	for _, m := range all {
		d = append(d, delivery{m, subIDs})
	}
	return d
}

// stream names the messages that must keep their order.
func (d delivery) stream() string {
	return fmt.Sprintf("%s QoS %d subscriptions %d", d.Topic, d.QoS, d.subIDs)
}

func (d delivery) String() string {
	payload := string(d.Payload)
	if len(payload) > 100 {
		payload = fmt.Sprintf("SHA-256 %x", sha256.Sum256(d.Payload))
	}
	return fmt.Sprintf("%s: %q, retain %t, expires %t, properties %d %q %q %x %v", d.stream(), payload, d.Retain,
		d.HasExpiry && d.Expiry > 0, d.PayloadFormat, d.ContentType, d.ResponseTopic, d.Correlation, d.User)
}

// compare reports the first difference, apart from the order of messages of different streams.
func (s *site) compare(who string, packets []*packet.Publish, want []delivery) {
	s.Helper()
	var got []delivery
	for _, p := range packets {
		m := *p.Message()
		// A link adds this property to a message that has waited for it.
		m.User = slices.DeleteFunc(m.User, func(u packet.UserProperty) bool { return u.Key == "myelin-time" })
		got = append(got, delivery{m, p.SubIDs(nil)})
	}
	lines := func(all []delivery) (text []string) {
		byStream := func(a, b delivery) int { return strings.Compare(a.stream(), b.stream()) }
		for _, d := range slices.SortedStableFunc(slices.Values(all), byStream) {
			text = append(text, d.String())
		}
		return append(text, "no more")
	}
	g, w := lines(got), lines(want)
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			s.Errorf("%s got %d of %d messages. The first difference:\n got %s\nwant %s", who, len(got), len(want), g[i], w[i])
			return
		}
	}
}

func byPayload(a, b *packet.Publish) int {
	return cmp.Compare(string(a.Payload()), string(b.Payload()))
}
