package interop

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// facts are what a broker allows, each a sentence such as "ada@1883 publishes open, and bob@1883 gets it".
type facts map[string]bool

// without returns the facts that other lacks.
func (f facts) without(other facts) facts {
	rest := facts{}
	for x := range f {
		if !other[x] {
			rest[x] = true
		}
	}
	return rest
}

// person is a client with its credentials.
type person struct {
	name, user, password string
	certificate          bool // which is for "device"; for listeners with TLS only
}

func people() []person {
	return []person{
		{name: "anybody"}, {name: "ada", user: "ada", password: "secret"}, {name: "wrong", user: "ada", password: "guess"},
		{name: "mute", user: "ada"},
		{name: "bob", user: "bob", password: "secret"}, {name: "eve", user: "eve", password: "secret"},
		{name: "device", certificate: true}, {name: "ada+cert", user: "ada", password: "secret", certificate: true},
	}
}

// topics are the topics to which every accepted client publishes.
func topics() []string {
	return []string{"open", "ada/x", "bob/x", "device/x", "id/ada@1883", "home/1/state"}
}

// census finds out which clients each listener of a broker accepts, and what they may do.
type census struct {
	doors []dial.Target
	roots *x509.CertPool
	card  tls.Certificate // of people with a certificate
	crowd int             // how many connections to try at a time; 0: this is not asked

	facts  facts
	guests []*guest
	visits []*raw.Client
}

type guest struct {
	name string // such as ada@1883
	who  person
	door dial.Target
	conn *raw.Conn
}

// nameOf names a client at a listener.
func nameOf(who person, door dial.Target) string {
	if door.Host == "::1" {
		door.Port = "::1:" + door.Port
	}
	return who.name + "@" + door.Port + strings.TrimSuffix(door.Path, "/")
}

func encrypted(door dial.Target) bool { return door.Scheme == "tls" || door.Scheme == "wss" }

// take returns all facts. It makes its connections in the calling goroutine.
func (c *census) take() (facts, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait.Patience)
	defer cancel()
	c.facts = facts{}
	defer func() {
		for _, v := range c.visits {
			_ = v.Cleanup(ctx)
		}
	}()
	for _, door := range c.doors {
		for _, who := range people() {
			g := &guest{name: nameOf(who, door), who: who, door: door}
			if g.conn = c.enter(ctx, g, g.name); g.conn != nil {
				c.facts[g.name+" gets in"] = true
				c.guests = append(c.guests, g)
			}
		}
	}
	for _, step := range []func(context.Context) error{c.subscriptions, c.messages, c.retained, c.sizes} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if c.crowd > 0 && len(c.guests) > 0 {
		c.count(ctx)
	}
	return c.facts, nil
}

// enter connects, and returns nil if the broker refuses.
func (c *census) enter(ctx context.Context, g *guest, id string) *raw.Conn {
	if g.who.certificate && !encrypted(g.door) {
		return nil
	}
	nc, err := net.DialTimeout("tcp", g.door.Address(), wait.Patience)
	if err != nil {
		return nil
	}
	v := &raw.Client{
		Server: g.door, ConnectTimeout: wait.Patience, Version: packet.V311, Timeout: wait.Patience,
		Quiet: time.Millisecond, MaxPacket: 1 << 20, NoRetain: true,
	}
	v.Net.Dial = func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	v.Net.TLS = (&tls.Config{RootCAs: c.roots})
	if g.who.certificate {
		v.Net.TLS.Certificates = []tls.Certificate{c.card}
	}
	k := packet.Connect{ClientID: id, CleanStart: true}
	if g.who.user != "" {
		k.Username = g.who.user
		k.HasUsername = true
		if g.who.password != "" {
			k.Password = []byte(g.who.password)
			k.HasPassword = true
		}
	}
	conn, err := v.Connect(ctx, k)
	if err != nil {
		_ = nc.Close()
		return nil
	}
	c.visits = append(c.visits, v)
	return conn
}

func (c *census) subscriptions(ctx context.Context) error {
	for _, g := range c.guests {
		codes, err := g.conn.Subscribe(ctx, 0, "#")
		if err == nil && codes[0] < packet.UnspecifiedError {
			c.facts[g.name+" may subscribe to #"] = true
		}
		for _, t := range topics() {
			if _, err = g.conn.Subscribe(ctx, 0, t); err != nil {
				break
			}
		}
		if gone(err) {
			g.conn = nil
		}
	}
	return ctx.Err()
}

// gone reports whether the broker ended the connection.
func gone(err error) bool {
	var end *raw.EndError
	return errors.As(err, &end)
}

// messages finds out which topics each guest may publish, and who receives them.
func (c *census) messages(ctx context.Context) error {
	for _, g := range c.guests {
		g.publishAll(ctx, func(t string) string { return g.name + " publishes " + t }, false)
	}
	for _, g := range c.guests {
		for _, m := range g.receiveAll(ctx) {
			c.facts[fmt.Sprintf("%s, and %s gets it", m.Payload(), g.name)] = true
		}
	}
	return ctx.Err()
}

// publishAll publishes a message to each topic and waits until the broker has dealt with them.
func (g *guest) publishAll(ctx context.Context, payload func(topic string) string, retain bool) {
	if g.conn == nil {
		return
	}
	for _, t := range topics() {
		if _, err := g.conn.SendPublish(ctx, &packet.Message{Topic: t, Payload: []byte(payload(t)), Retain: retain}); err != nil {
			g.conn = nil
			return
		}
	}
	if g.conn.Ping(ctx) != nil {
		g.conn = nil
	}
}

// receiveAll returns the messages that the broker has sent.
func (g *guest) receiveAll(ctx context.Context) []*packet.Publish {
	if g.conn == nil || g.conn.Ping(ctx) != nil {
		return nil
	}
	all, _ := g.conn.Drain(ctx)
	return all
}

// retained finds out which messages the broker keeps for later subscribers.
func (c *census) retained(ctx context.Context) error {
	for _, g := range c.guests {
		g.publishAll(ctx, func(t string) string { return g.name + " keeps a message in " + t }, true)
		g.receiveAll(ctx)
		if g.conn != nil {
			_, _ = g.conn.Subscribe(ctx, 0, "#")
		}
		for _, m := range g.receiveAll(ctx) {
			if !m.Retain() {
				continue
			}
			// Whose message it is depends on who may replace it.
			c.facts[g.name+" finds a message in "+string(m.Topic())] = true
			if bytes.HasPrefix(m.Payload(), []byte(g.name+" ")) {
				c.facts[string(m.Payload())] = true
			}
		}
	}
	return ctx.Err()
}

// sizes finds out whether larger messages pass.
func (c *census) sizes(ctx context.Context) error {
	for _, n := range []int{1000, 1001, 1900} {
		for _, g := range c.guests {
			g.conn = c.enter(ctx, g, g.name) // anew: the broker may have ended the connection because of the last message
			for _, t := range topics() {
				if g.conn != nil {
					_, _ = g.conn.Subscribe(ctx, 0, t)
				}
			}
			g.publishAll(ctx, func(string) string { return strings.Repeat("x", n) }, false)
			if slices.ContainsFunc(g.receiveAll(ctx), func(m *packet.Publish) bool { return len(m.Payload()) == n }) {
				c.facts[fmt.Sprintf("messages of %d bytes pass", n)] = true
				break
			}
		}
	}
	return ctx.Err()
}

// count finds out whether a listener accepts the given number of additional connections.
func (c *census) count(ctx context.Context) {
	g := c.guests[0]
	for i := range c.crowd {
		if c.enter(ctx, g, fmt.Sprint("crowd", i)) == nil {
			return
		}
	}
	c.facts[fmt.Sprintf("%s connects %d more times", g.name, c.crowd)] = true
}

// answers reports whether a broker has begun to serve an address: it answers, or closes the connection.
func answers(addr string) bool {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return false
	}
	defer c.Close() //nolint:errcheck // it was only tried
	_ = c.SetDeadline(time.Now().Add(wait.Patience))
	if _, err := c.Write([]byte(hello)); err != nil {
		return true
	}
	_, err = c.Read(make([]byte, 1))
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
