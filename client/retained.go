package client

import (
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// collection gathers the retained messages that arrive during a call of SubscribeRetained.
type collection struct {
	subs     []Subscription
	messages []*Message
}

// SubscribeRetained is like Subscribe, but also returns the retained messages of the subscriptions, without waiting for
// any handler. The returned messages are not decrypted and may contain duplicates. h gets each retained message twice.
//
// MQTT does not mark the last retained message, so the client subscribes twice and returns the messages that arrived
// before the second SUBACK. A server may send retained messages later if there are many, or if it sends the session's
// queue first. Such late messages go only to h.
func (c *Client) SubscribeRetained(ctx context.Context, h Handler, subs ...Subscription) ([]*Message, error) {
	x := &collection{subs: slices.Clone(subs)}
	for i := range x.subs {
		x.subs[i].QoS = 0 // waits neither for the receive window nor for the server's disk
	}
	c.mu.Lock()
	c.collections = append(c.collections, x)
	c.mu.Unlock()
	var err error
	for again := true; again; {
		before := c.Stats().Connects
		if _, err = c.Subscribe(ctx, h, x.subs...); err == nil {
			_, err = c.Subscribe(ctx, h, subs...)
		}
		again = err == nil && c.Stats().Connects != before // the messages may have been lost with the connection
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.collections = slices.DeleteFunc(c.collections, func(y *collection) bool { return y == x })
	return x.messages, err
}

// add collects a copy of p if p is a retained message that matches one of the subscriptions. The parameter name is the
// topic of p. Client.mu is held.
func (x *collection) add(p *packet.Publish, name string) {
	if p.Retain() && slices.ContainsFunc(x.subs, func(s Subscription) bool { return topic.Match(s.Filter, name) }) {
		m := new(Message)
		p.Decode(m)
		m.Topic = name
		x.messages = append(x.messages, m)
	}
}
