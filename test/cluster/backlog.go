package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

const backlogTopic = "backlog/0"

// backlog is the queue of an absent subscriber, with a ledger of its own. Only one exists at a time.
type backlog struct {
	s      *suite
	ledger ledger
	reader *reader
}

func (s *suite) newBacklog(n *node) *backlog {
	b := &backlog{s: s}
	b.ledger.addStream(2)
	b.reader = b.ledger.addReader("the subscriber of the backlog", 1)
	s.leaveSession(n, "backlog", backlogTopic, sessionExpiry)
	return b
}

// fill publishes messages, and waits until they are acknowledged.
func (b *backlog) fill(n *node, count, size int) {
	s := b.s
	c := s.connect(device{id: "filler-" + rand.Text(), version: packet.V5, home: n})
	if c == nil {
		return
	}
	defer c.Close()
	for range count {
		number := b.ledger.send(0)
		m := client.Message{Topic: backlogTopic, Payload: append(fmt.Append(nil, number, " "), noise(size)...), QoS: 2}
		ctx, cancel := context.WithTimeout(s.ctx, s.o.patience)
		s.check(c.PublishAsync(ctx, &m, func(_ client.Receipt, err error) {
			cancel()
			if s.check(err) {
				b.ledger.acknowledge(0, number, time.Now())
			}
		}))
	}
	s.await(func() error { return b.ledger.checkReaders(b.ledger.mark()) })
}

func (b *backlog) collect(n *node) { b.s.collect(n, "backlog", &b.ledger, b.reader, b.ledger.mark()) }

// noise returns bytes that cannot be compressed.
func noise(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

// leaveSession subscribes with a new session, and disconnects.
func (s *suite) leaveSession(n *node, id, filter string, expiry time.Duration) {
	s.await(func() error {
		return s.visitAs(n, client.Options{ClientID: id, CleanStart: true, SessionExpiry: expiry},
			func(ctx context.Context, c *client.Client) error {
				if _, err := c.Subscribe(ctx, func(*client.Received) {}, client.Filter(filter, 2)); err != nil {
					return err
				}
				return c.Disconnect(ctx)
			})
	})
}

func (s *suite) endSession(n *node, id string) {
	s.await(func() error {
		return s.visitAs(n, client.Options{ClientID: id, CleanStart: true},
			func(ctx context.Context, c *client.Client) error { return c.Disconnect(ctx) })
	})
}

// collect resumes a session, waits until it has delivered all messages up to the mark, and ends it.
func (s *suite) collect(n *node, id string, l *ledger, r *reader, mark []int) {
	if c := s.connect(device{id: id, version: packet.V5, home: n, resume: l.judge(r, 0)}); c != nil {
		s.await(func() error { return l.checkReaders(mark, r) })
		c.Close()
		s.endSession(n, id)
	}
}

// restartWithBacklog kills all nodes while they hold more messages than a queue may have by default.
func (s *suite) restartWithBacklog() {
	b := s.newBacklog(s.leader)
	b.fill(s.leader, 12_000, 2000)
	s.killAll()
	b.collect(s.anyMinority()[0])
}

// broadcast publishes to many absent sessions, while a client of each node must keep its connection.
func (s *suite) broadcast() {
	const workers, each = 50, 100
	forAll := func(f func(n *node, id string)) {
		var working sync.WaitGroup
		for w := range workers {
			working.Go(func() {
				for i := range each {
					f(s.nodes[w%len(s.nodes)], fmt.Sprint("sleeper", w*each+i))
				}
			})
		}
		working.Wait()
	}
	forAll(func(n *node, id string) { s.leaveSession(n, id, backlogTopic, sessionExpiry) })
	b := s.newBacklog(s.leader)
	ctx, stop := context.WithCancel(s.ctx)
	var standing sync.WaitGroup
	for _, n := range s.nodes {
		s.await(func() error {
			o := client.Options{Version: packet.V5, CleanStart: true, NoReconnect: true}
			c, err := client.Dial(s.ctx, "tcp://"+n.address(), login(o))
			if err == nil {
				standing.Go(func() { s.standBy(ctx, n, c) })
			}
			return err
		})
	}
	b.fill(s.leader, 500, 8)
	b.collect(s.leader)
	stop()
	standing.Wait()
	forAll(s.endSession)
}

// standBy publishes until ctx ends. The run fails if the connection ends before.
func (s *suite) standBy(ctx context.Context, n *node, c *client.Client) {
	defer c.Close()
	for ctx.Err() == nil && s.sleep(20*time.Millisecond) {
		if _, err := c.Publish(ctx, &client.Message{Topic: "bystander", QoS: 1, Retain: true}); err != nil && ctx.Err() == nil {
			s.fail(fmt.Errorf("a bystander at %s: %w", n.name, err))
		}
	}
}

// fillAllDisks leaves each node less than minFree. All must refuse messages, and go on delivering.
func (s *suite) fillAllDisks() {
	b := s.newBacklog(s.leader)
	b.fill(s.leader, 2000, 1000)
	s.leaveSession(s.leader, "room", "room", sessionExpiry) // a full disk refuses what would wait for it
	s.hold.Lock()                                           // the ledger allows no refusal
	defer s.hold.Unlock()
	s.awaitAcknowledged()
	for _, n := range s.nodes {
		s.await(func() error {
			for _, n := range s.nodes {
				s.check(addBallast(n, minFree*3/4))
			}
			err := s.retain(n, "room", []byte("?"))
			if r, ok := errors.AsType[*client.ReasonError](err); ok && r.Packet == packet.PUBACK && r.Code == packet.QuotaExceeded {
				return nil
			}
			return errors.Join(fmt.Errorf("%s refuses no message, although its disk is full", n.name), err)
		})
	}
	s.sleep(beyondLease)
	b.collect(s.anyMinority()[0])
	beacon := s.beacons.sent.Load()
	s.await(func() error { return s.beacons.checkFlow(beacon) })
	for _, n := range s.nodes {
		s.check(os.Remove(n.ballast()))
	}
	for _, n := range s.nodes {
		s.await(func() error { return s.retain(n, "room", []byte("!")) })
	}
}

func (n *node) ballast() string { return filepath.Join(n.disk, "ballast") }

// addBallast takes the space of a node's tmpfs, except for some bytes.
func addBallast(n *node, leave int64) error {
	free, err := freeSpace(n.disk)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(n.ballast(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, zeros{}, max(0, free-leave))
	return errors.Join(err, f.Close())
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// restoreBackup backs up a node under load. A single broker with the copy must have all that was acknowledged.
func (s *suite) restoreBackup() {
	const id = "witness"
	from := s.anyMinority()[0]
	single := s.annex[0]
	s.leaveSession(s.leader, id, "stream/#", sessionExpiry)
	r := s.ledger.newReader("the subscriber in the backup", 1)
	s.endure(brief)
	mark := s.awaitAcknowledged()
	s.await(func() error {
		_, err := command(s.ctx, s.o.program, "store", "backup", single.data(), "--data", from.data())
		return err
	})
	s.endSession(s.leader, id)
	s.start(single)
	s.collect(single, id, &s.ledger, r, mark)
	s.await(func() error { return s.readRetained(single, mark) })
	s.discard(single)
}

// importBroker makes a second cluster from a single broker. Its subscriber knocks at another node from the start.
func (s *suite) importBroker() {
	first := s.annex[0]
	s.start(first)
	b := s.newBacklog(first)
	b.fill(first, 10_000, 1000)
	s.stop(syscall.SIGTERM, first)
	for _, n := range s.annex {
		n.join = s.annex
	}
	s.start(s.annex...)
	b.collect(s.annex[1])
	s.discard(s.annex...)
}

// discard leaves machines of the annex empty for the next fault.
func (s *suite) discard(nodes ...*node) {
	s.stop(os.Kill, nodes...)
	for _, n := range nodes {
		n.join = nil
		if s.ctx.Err() == nil {
			s.check(os.RemoveAll(n.data()))
		}
	}
}
