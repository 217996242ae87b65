package main

import (
	"context"
	"fmt"
	"os"

	"github.com/myelin-mqtt/myelin/client"
)

// narrow limits what each node sends to a rate such as "20mbit", while meanwhile runs.
func (s *suite) narrow(rate string, meanwhile func()) {
	for _, n := range s.nodes {
		s.execute("tc", "-n", n.name, "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "128k", "latency", "50ms")
		defer s.execute("tc", "-n", n.name, "qdisc", "delete", "dev", "eth0", "root")
	}
	meanwhile()
}

// besideBystanders runs meanwhile beside a client on each of the nodes. No such client may lose its connection.
func (s *suite) besideBystanders(nodes []*node, meanwhile func()) {
	for _, n := range nodes {
		c, err := client.Dial(s.ctx, "tcp://"+n.address(), login(client.Options{NoReconnect: true}))
		if !s.check(err) {
			return
		}
		defer func() {
			if err := c.Err(); err != nil {
				s.fail(fmt.Errorf("%s has dropped a bystander: %w", n.name, err))
			}
			_ = c.Close() // it never fails
		}()
	}
	meanwhile()
	s.endure(brief)
}

// publishLarge publishes a message to a follower, and one to the leader. Each must arrive at the first attempt.
func (s *suite) publishLarge(size int) {
	s.besideBystanders(s.nodes, func() {
		for _, n := range []*node{s.others(s.leader)[0], s.leader} {
			s.check(s.visit(n, func(_ context.Context, c *client.Client) error {
				ctx, cancel := context.WithTimeout(s.ctx, beyondLog)
				defer cancel()
				_, err := c.Publish(ctx, &client.Message{Topic: "flood", Payload: noise(size), QoS: 1, Retain: true})
				return err
			}))
		}
	})
	s.await(func() error { return s.retain(s.leader, "flood", nil) })
}

// catchUpOverNarrowLine lets a follower return to 30 MB that it has missed.
func (s *suite) catchUpOverNarrowLine() {
	away := s.minority(false)[:1]
	s.stop(os.Kill, away...)
	for range 10 {
		s.await(func() error { return s.retain(s.leader, "flood", noise(3_000_000)) })
	}
	s.await(func() error { return s.retain(s.leader, "flood", nil) })
	s.narrow("20mbit", func() {
		s.besideBystanders(s.others(away...), func() {
			s.start(away...)
			s.awaitReady()
		})
	})
}
