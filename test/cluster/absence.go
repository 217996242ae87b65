package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// copiesAfter kills nodes for beyondLog, and reports whether the first one then copies the state.
func (s *suite) copiesAfter(nodes []*node, meanwhile func()) bool {
	log := s.watchLog(nodes[0])
	s.leaveWills(nodes[0])
	s.stop(os.Kill, nodes...)
	meanwhile()
	s.endure(beyondLog)
	s.await(s.wills.checkComplete)
	s.start(nodes...)
	s.awaitReady()
	return strings.Contains(log(), "state copied from another node")
}

func (s *suite) catchUpFromLog() {
	if nodes := s.anyMinority(); s.copiesAfter(nodes, func() {}) {
		s.fail(fmt.Errorf("%s has copied the state, although the log was small", nodes[0].name))
	}
}

// copyState makes the log larger than the state and 64 MiB while a node is away. It tries again if the node returns
// before the log is truncated.
func (s *suite) copyState() {
	away := s.anyMinority()[:1]
	retain := func(payload []byte) {
		s.await(func() error { return s.retain(s.others(away...)[0], "flood", payload) })
	}
	flood := func() {
		for range 320 {
			retain(noise(256 << 10))
		}
		retain(nil)
	}
	s.await(func() error {
		if !s.copiesAfter(away, flood) {
			return fmt.Errorf("%s has not copied the state, although the log was large", away[0].name)
		}
		return nil
	})
}

// expireWhileDown keeps all nodes down for longer than a session lasts.
func (s *suite) expireWhileDown() {
	s.endure(beyondLease) // a new node stores the time within 5 s
	id := fmt.Sprint("mayfly", s.markers)
	s.leaveSession(s.leader, id, "mayfly", beyondLog-2*brief)
	s.endure(brief)
	s.stop(os.Kill, s.nodes...)
	s.sleep(beyondLog)
	s.start(s.nodes...)
	s.awaitReady()
	o := client.Options{ClientID: id, OnState: func(e client.StateEvent) {
		if e.State == client.Connected && e.SessionPresent {
			s.fail(errors.New("a session has outlasted its expiry while all nodes were down"))
		}
	}}
	s.await(func() error {
		err := s.visitAs(s.leader, o, func(ctx context.Context, c *client.Client) error { return c.Disconnect(ctx) })
		o.CleanStart = true // a failed attempt may have left a new session
		return err
	})
}

var lossLine = regexp.MustCompile(`QoS 0 messages were lost between two nodes.* messages=(\d+)`)

// cutFollowersLink separates two followers. QoS 0 messages must take another way, and losses must be counted.
func (s *suite) cutFollowersLink() {
	const burst = 2000 // far more than the beacons lose
	pair := s.others(s.leader)[:2]
	logA := s.watchLog(pair[0])
	logB := s.watchLog(pair[1])
	var arrived atomic.Int64
	id := fmt.Sprint("display", s.markers)
	c := s.listen(device{id: id, version: packet.V5, home: pair[1]}, id, func(*client.Received) error { arrived.Add(1); return nil })
	if c == nil {
		return
	}
	defer c.Close()
	healA := s.block(pair[:1], pair[1:])
	healB := s.block(pair[1:], pair[:1])
	beacon := s.beacons.sent.Load()
	s.await(func() error {
		return s.visit(pair[0], func(ctx context.Context, c *client.Client) (err error) {
			for i := 0; i < burst && err == nil; i++ {
				_, err = c.Publish(ctx, &client.Message{Topic: id})
			}
			return errors.Join(err, c.Disconnect(ctx))
		})
	})
	s.endure(beyondLease)
	s.await(func() error {
		if members, err := s.members(s.leader); err == nil && s.noteLeader(members) == nil && slices.Contains(pair, s.leader) {
			return nil // after an election, the other one of the pair cannot reach the leader
		}
		return s.beacons.checkFlow(beacon)
	})
	healA()
	healB()
	s.await(func() error {
		lost := 0
		for _, line := range lossLine.FindAllStringSubmatch(logA()+logB(), -1) {
			n, _ := strconv.Atoi(line[1]) // it is digits
			lost += n
		}
		if got := int(arrived.Load()); got+lost < burst {
			return fmt.Errorf("%d of %d QoS 0 messages have arrived, and %d are counted as lost", got, burst, lost)
		}
		return nil
	})
}
