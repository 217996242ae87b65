package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
)

const (
	presenceFilter = "$SYS/clients/+"
	// auditor is the client that reads the retained presence messages. The checks leave it out.
	auditor = "auditor"
)

// presence accounts for the messages that say which clients are online.
type presence struct {
	name string // of the one that gets them

	mu   sync.Mutex
	last map[string]sighting // by client identifier
}

type sighting struct {
	Client, State string
	Counter       int64
}

func newPresence(name string) *presence { return &presence{name: name, last: map[string]sighting{}} }

// receive records a message, and returns an error unless those of its client alternate.
func (p *presence) receive(payload []byte) error {
	var now sighting
	if err := json.Unmarshal(payload, &now); err != nil {
		return fmt.Errorf("%s got the presence message %q: %w", p.name, payload, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch last := p.last[now.Client]; {
	case now.Counter <= last.Counter: // QoS 1 repeats it
	case now.State == last.State:
		return fmt.Errorf("%s was told twice in a row that %s is %s", p.name, now.Client, now.State)
	default:
		p.last[now.Client] = now
	}
	return nil
}

// check returns an error unless these clients are online, and no others.
func (p *presence) check(connected map[string]bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range connected {
		if p.last[id].State != "online" {
			return fmt.Errorf("%s does not know that %s is online", p.name, id)
		}
	}
	for id, last := range p.last {
		if last.State == "online" && !connected[id] && id != auditor {
			return fmt.Errorf("%s takes %s for online, which has left", p.name, id)
		}
	}
	return nil
}

func (p *presence) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.last)
}

// checkPresence compares the messages with the devices that still run. It needs them to stop moving.
func (s *suite) checkPresence() {
	connected := map[string]bool{}
	for c, id := range s.devices.Range {
		select {
		case <-c.(*client.Client).Done():
		default:
			connected[id.(string)] = true
		}
	}
	s.await(func() error { return s.presence.check(connected) })
	for _, n := range s.nodes {
		s.await(func() error { return s.readPresence(n, connected) })
	}
}

// readPresence checks the retained messages of a node. A new message waits for them, and so marks their end.
func (s *suite) readPresence(n *node, connected map[string]bool) error {
	o := client.Options{ClientID: auditor, CleanStart: true, Inline: true}
	return s.visitAs(n, o, func(ctx context.Context, c *client.Client) error {
		p := newPresence(n.name)
		end := make(chan error, 1)
		_, err := c.Subscribe(ctx, func(m *client.Received) {
			if m.Topic == auditor {
				end <- p.check(connected)
			} else if m.Retain {
				s.check(p.receive(m.Payload))
			}
		}, client.Filter(presenceFilter, 1), client.Filter(auditor, 1))
		if err == nil {
			err = c.PublishAsync(ctx, &client.Message{Topic: auditor, QoS: 1}, func(client.Receipt, error) {})
		}
		if err != nil {
			return err
		}
		select {
		case err = <-end:
			return err
		case <-ctx.Done():
			return fmt.Errorf("%s does not send its presence messages: %w", n.name, ctx.Err())
		}
	})
}
