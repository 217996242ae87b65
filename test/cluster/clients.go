package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	sessionExpiry = 24 * time.Hour
	// window is how many messages of a publisher may be unacknowledged.
	window = 50
	// attemptTime limits an attempt that is repeated if it fails.
	attemptTime = 20 * time.Second
)

// startClients starts a publisher, a subscriber, a beacon and a contender for each node, and the clients that move.
func (s *suite) startClients() {
	homes := slices.Concat(s.nodes, make([]*node, 4))
	for i := range homes {
		s.ledger.addStream(packet.QoS(1 + i%2))
	}
	versions := []packet.Version{packet.V5, packet.V311}
	for i, home := range homes[:len(s.nodes)+2] {
		d := device{id: fmt.Sprint("subscriber", i), version: versions[i%2], home: home, stored: i%3 != 0}
		s.subscribe(d, "stream/#", s.ledger.addReader(d.id, 1), 0)
	}
	absent := device{id: "absent", version: packet.V5, missesFaults: true}
	s.subscribe(absent, "stream/#", s.ledger.addReader("the absent subscriber", 1), 0)
	guest := s.ledger.addReader("the guest", 1)
	guest.forbidden = 2 // see rules
	s.subscribe(device{id: "guest", version: packet.V5, guest: true}, "stream/#", guest, 0)
	s.startFarEnds()
	s.startCommands()
	watcher := device{id: "watcher", version: packet.V5}
	s.listen(watcher, presenceFilter, func(m *client.Received) error { return s.presence.receive(m.Payload) })
	group := s.ledger.addReader("the shared subscription", len(versions))
	for i, version := range versions {
		s.subscribe(device{id: fmt.Sprint("member", i), version: version}, "$share/group/stream/#", group, i)
	}
	for i, home := range homes {
		c := s.connect(device{id: fmt.Sprint("publisher", i), version: versions[i/2%2], home: home, stored: i%3 != 0})
		if c != nil {
			s.publishing.Go(func() { s.publish(c, i) })
		}
	}
	s.listen(device{id: "heir", version: packet.V5}, "will/#", func(m *client.Received) error { return s.wills.receive(m.Topic) })
	for _, n := range s.nodes {
		s.startBeacon(n)
		s.running.Go(func() {
			for s.sleep(rand.N(2*time.Second)) && !s.finishing.Load() {
				s.contend(n)
			}
		})
	}
}

func (s *suite) subscribe(d device, filter string, r *reader, member int) {
	s.listen(d, filter, s.ledger.judge(r, member))
}

// judge returns a function that records the deliveries to a member of a reader.
func (l *ledger) judge(r *reader, member int) func(*client.Received) error {
	return func(m *client.Received) error { return l.receiveText(r, member, m.Topic, string(m.Payload)) }
}

// receiveText is receive for a topic and a payload.
func (l *ledger) receiveText(r *reader, member int, topic, payload string) error {
	var stream, number int
	if _, err := fmt.Sscanf(path.Base(topic)+" "+payload, "%d %d", &stream, &number); err != nil {
		return fmt.Errorf("%s got %.40q on %s, which was never sent", r.name, payload, topic)
	}
	return l.receive(r, member, stream, number)
}

// listen connects a device and subscribes. The run fails if judge returns an error.
func (s *suite) listen(d device, filter string, judge func(*client.Received) error) *client.Client {
	return s.listenWith(d, client.Filter(filter, 2), judge)
}

func (s *suite) listenWith(d device, sub client.Subscription, judge func(*client.Received) error) *client.Client {
	c := s.connect(d)
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.o.patience)
	defer cancel()
	if _, err := c.Subscribe(ctx, func(m *client.Received) { s.check(judge(m)) }, sub); err != nil {
		s.fail(fmt.Errorf("subscribe %s: %w", d.id, err))
	}
	return c
}

func streamTopic(stream int) string { return fmt.Sprint("stream/", stream) }

// publish sends the messages of a stream. The client repeats each until it is acknowledged.
func (s *suite) publish(c *client.Client, stream int) {
	qos := s.ledger.streams[stream].qos
	unacknowledged := make(chan struct{}, window)
	for s.sleep(time.Second/time.Duration(s.o.rate)) && !s.finishing.Load() {
		select {
		case unacknowledged <- struct{}{}:
		default:
			continue
		}
		s.hold.Lock()
		number := s.ledger.send(stream)
		s.hold.Unlock()
		m := client.Message{Topic: streamTopic(stream), Payload: []byte(strconv.Itoa(number)), QoS: qos, Retain: true}
		s.check(c.PublishAsync(s.ctx, &m, func(_ client.Receipt, err error) {
			<-unacknowledged
			if err != nil {
				s.fail(fmt.Errorf("message %d of publisher %d: %w", number, stream, err))
				return
			}
			s.ledger.acknowledge(stream, number, time.Now())
		}))
	}
}

// awaitAcknowledged waits until all that was sent so far is acknowledged, and returns the mark of that.
func (s *suite) awaitAcknowledged() []int {
	mark := s.ledger.mark()
	s.await(func() error { return s.ledger.checkReaders(mark) })
	return mark
}

// contend takes the contended session to a node, and publishes until the connection ends.
func (s *suite) contend(n *node) {
	begun := time.Now()
	c, err := client.Dial(s.ctx, "tcp://"+n.address(), login(client.Options{
		ClientID: "contended", Version: packet.V5, SessionExpiry: sessionExpiry, NoReconnect: true,
	}))
	if err != nil {
		return
	}
	defer c.Close()
	t := s.owners.connected(n.name, begun, time.Now())
	for s.sleep(30*time.Millisecond) && !s.finishing.Load() {
		begun := time.Now()
		// It does not wait for the answer, so that a node that is paused or cut off gets requests after the takeover.
		err := c.PublishAsync(s.ctx, &client.Message{Topic: "contended", Payload: []byte(n.name), QoS: 1, Retain: true},
			func(_ client.Receipt, err error) {
				if err == nil {
					s.owners.acted(t, begun)
				}
			})
		if err != nil {
			return
		}
	}
}
