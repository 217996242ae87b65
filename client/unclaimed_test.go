package client_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestQueueWaitsForSubscribe starts a program again that calls Dial and then Subscribe. A run in between subscribes to
// nothing.
func TestQueueWaitsForSubscribe(t *testing.T) {
	const n = 300 // more than the Receive Maximum
	for name, o := range map[string]client.Options{"5.0": {}, "3.1.1": {Version: packet.V311}, "lent": {Inline: true, Lend: true}} {
		for _, q := range []packet.QoS{1, 2} {
			t.Run(fmt.Sprint(name, " ", q), func(t *testing.T) {
				b, url := serve(t, broker.Options{})
				o.ClientID = "worker"
				o.SessionExpiry = time.Hour
				got := make(chan string, n)
				handle := func(m *client.Received) { got <- string(m.Payload) }
				leave := func(c *client.Client) {
					if err := c.Disconnect(ctx(t)); err != nil {
						t.Fatal(err)
					}
				}
				resume := func() *client.Client {
					c := connect(t, url, o)
					for deadline := ctx(t); c.Stats().Arrived == 0 && deadline.Err() == nil; {
						publish(t, c, "other", "", 1)
					}
					return c
				}
				c := connect(t, url, o)
				subscribe(t, c, handle, client.Filter("jobs", q))
				leave(c)
				for i := range n {
					if err := b.Publish(ctx(t), broker.Message{Topic: "jobs", Payload: fmt.Append(nil, i), QoS: q}); err != nil {
						t.Fatal(err)
					}
				}
				leave(resume())
				subscribe(t, resume(), handle, client.Filter("jobs", q))
				for i := range n {
					select {
					case payload := <-got:
						if payload != fmt.Sprint(i) {
							t.Fatalf("got message %s, want %d", payload, i)
						}
					case <-time.After(wait.Patience):
						t.Fatalf("got %d messages, want %d", i, n)
					}
				}
			})
		}
	}
}

// inherited is a client that has resumed a session, and its server.
type inherited struct {
	*peer
	fake   *fake
	client *client.Client
	log    bytes.Buffer
	acks   chan uint16
	handle client.Handler
	got    <-chan *client.Received
}

func inherit(t *testing.T, v packet.Version) *inherited {
	x := &inherited{acks: make(chan uint16, 100)}
	x.handle, x.got = inbox()
	o := client.Options{ClientID: "c", Version: v, SessionExpiry: time.Hour, KeepAlive: -1, Log: logTo(&x.log)}
	var p *peer
	x.fake, x.client, p = connectToFake(t, o, packet.Connack{SessionPresent: true})
	t.Cleanup(func() { x.client.Close() })
	x.serve(p)
	return x
}

// serve grants the client's calls on a connection, and collects its acknowledgements.
func (x *inherited) serve(p *peer) {
	x.peer = p
	go func() {
		for {
			switch k := p.next().(type) {
			case nil:
				return
			case *packet.Ack:
				x.acks <- k.ID
			case *packet.Subscribe:
				p.send(&packet.Suback{ID: k.ID, Codes: []packet.Reason{1}})
			case *packet.Unsubscribe:
				p.send(&packet.Unsuback{ID: k.ID, Codes: []packet.Reason{0}})
			}
		}
	}()
}

func (x *inherited) deliver(id uint16, topic string, q packet.QoS) {
	x.sendMessage(client.Message{Topic: topic, QoS: q}, packet.PublishOpts{ID: id})
	synctest.Wait()
}

// want checks the packet identifiers that were handled and acknowledged since the last call.
func (x *inherited) want(when string, handled, acknowledged []uint16) {
	x.t.Helper()
	synctest.Wait()
	var got, acks []uint16
	for len(x.got) > 0 {
		got = append(got, (<-x.got).PacketID)
	}
	for len(x.acks) > 0 {
		acks = append(acks, <-x.acks)
	}
	if !slices.Equal(got, handled) || !slices.Equal(acks, acknowledged) {
		x.t.Errorf("%s: handled %d and acknowledged %d, want %d and %d", when, got, acks, handled, acknowledged)
	}
}

// TestUnclaimedKeepOrder checks that calls of Subscribe in a row keep the order of acknowledgements. [MQTT-4.6.0-2]
func TestUnclaimedKeepOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := inherit(t, packet.V5)
		for i, topic := range []string{"a", "b", "a", "b"} {
			x.deliver(uint16(i+1), topic, 1)
		}
		x.want("before Subscribe", nil, nil)
		subscribe(t, x.client, x.handle, client.Filter("b", 1))
		x.want("after the first Subscribe", []uint16{2, 4}, nil)
		subscribe(t, x.client, x.handle, client.Filter("a", 1))
		x.want("after the second", []uint16{1, 3}, []uint16{1, 2, 3, 4})
		time.Sleep(time.Minute)
		if n := strings.Count(x.log.String(), "no handler"); n != 0 {
			t.Errorf("got %d warnings, want none", n)
		}
	})
}

// TestForgottenSubscription checks that messages without a handler neither stop others nor go unnoticed.
func TestForgottenSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := inherit(t, packet.V5)
		subscribe(t, x.client, x.handle, client.Filter("new", 1))
		x.deliver(1, "old/a", 1)
		x.deliver(2, "late", 2)
		x.deliver(3, "new", 1)
		time.Sleep(time.Minute)
		x.want("after a while", []uint16{3}, []uint16{3})
		if n, s := strings.Count(x.log.String(), "topic=old/a"), x.client.Stats(); n != 1 || s.Unclaimed != 2 {
			t.Errorf("got %d warnings and %d unclaimed messages, want 1 and 2", n, s.Unclaimed)
		}
		subscribe(t, x.client, x.handle, client.Filter("late", 2))
		x.want("after a late Subscribe", []uint16{2}, []uint16{2})
		if err := x.client.Unsubscribe(t.Context(), "old/+"); err != nil {
			t.Fatal(err)
		}
		x.deliver(4, "old/b", 1) // from the server's queue
		x.deliver(5, "response/c/0123456789abcdef", 1)
		x.want("after Unsubscribe", nil, []uint16{1, 4, 5})
		if s := x.client.Stats(); s.Unwanted != 3 || s.Unclaimed != 0 {
			t.Errorf("got %d unwanted and %d unclaimed messages, want 3 and 0", s.Unwanted, s.Unclaimed)
		}
	})
}

// TestUnclaimedAfterReconnect checks that a handler gets a message once, although it came on two connections.
func TestUnclaimedAfterReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := inherit(t, packet.V5)
		x.deliver(1, "a", 1)
		x.deliver(2, "a", 2)
		x.c.Close()
		p, _ := x.fake.accept(packet.Connack{SessionPresent: true})
		x.serve(p)
		x.deliver(1, "a", 1)
		x.deliver(2, "a", 2)
		x.want("before Subscribe", nil, nil)
		subscribe(t, x.client, x.handle, client.Filter("a", 2))
		x.want("after Subscribe", []uint16{1, 2}, []uint16{1, 2})
	})
}

// TestOldResponse checks that a response in the queue of a session does not answer a new request.
func TestOldResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := inherit(t, packet.V311)
		x.deliver(1, client.ResponseTopicV3("ask"), 1)
		go func() {
			if a, err := x.client.Request(t.Context(), &client.Message{Topic: "ask"}); err == nil {
				x.handle(a)
			}
		}()
		x.want("before the response", nil, []uint16{1})
		x.deliver(2, client.ResponseTopicV3("ask"), 1)
		x.want("after the response", []uint16{2}, []uint16{2})
	})
}
