package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// keptMarkers is how many faults a marker has to outlast before it is deleted.
const keptMarkers = 4

func markerTopic(number int) string { return fmt.Sprint("marker/", number) }

// visit calls f with a new client of a node.
func (s *suite) visit(n *node, f func(context.Context, *client.Client) error) error {
	return s.visitAs(n, client.Options{CleanStart: true}, f)
}

func (s *suite) visitAs(n *node, o client.Options, f func(context.Context, *client.Client) error) error {
	o.Version = packet.V5
	o.NoReconnect = true
	ctx, cancel := context.WithTimeout(s.ctx, attemptTime)
	defer cancel()
	c, err := client.Dial(ctx, "tcp://"+n.address(), login(o))
	if err != nil {
		return err
	}
	defer c.Close()
	return f(ctx, c)
}

// writeMarker publishes a retained message that is never replaced, and deletes an old one. The streams are retained,
// too, but their next messages would hide a loss.
func (s *suite) writeMarker() {
	s.markers++
	changes := map[string]string{markerTopic(s.markers): strconv.Itoa(s.markers), markerTopic(s.markers - keptMarkers): ""}
	for topic, payload := range changes {
		s.await(func() error { return s.retain(s.leader, topic, []byte(payload)) })
	}
}

// retain makes one attempt to publish a retained message.
func (s *suite) retain(n *node, topic string, payload []byte) error {
	return s.visit(n, func(ctx context.Context, c *client.Client) error {
		_, err := c.Publish(ctx, &client.Message{Topic: topic, Payload: payload, QoS: 1, Retain: true})
		return err
	})
}

// readRetained returns an error unless a node has the markers, and a message of each stream. The run fails at once if a
// message was deleted, or is older than the mark.
func (s *suite) readRetained(n *node, mark []int) error {
	oldest := map[string]int{}
	missing := map[string]bool{}
	for i := max(1, s.markers-keptMarkers+1); i <= s.markers; i++ {
		oldest[markerTopic(i)], missing[markerTopic(i)] = i, true
	}
	for i, number := range mark {
		oldest[streamTopic(i)], missing[streamTopic(i)] = number, true
	}
	return s.visit(n, func(ctx context.Context, c *client.Client) error {
		arrived := make(chan string, len(oldest))
		_, err := c.Subscribe(ctx, func(m *client.Received) {
			if m.Retain && s.check(checkRetained(n.name, &m.Message, oldest)) {
				select {
				case arrived <- m.Topic:
				case <-ctx.Done():
				}
			}
		}, client.Filter("marker/#", 1), client.Filter("stream/#", 1))
		for err == nil && len(missing) > 0 {
			select {
			case topic := <-arrived:
				delete(missing, topic)
			case <-ctx.Done():
				err = fmt.Errorf("%s lacks retained messages: %v", n.name, missing)
			}
		}
		return err
	})
}

// checkRetained compares a retained message with the oldest number that each topic may have.
func checkRetained(node string, m *client.Message, oldest map[string]int) error {
	want, exists := oldest[m.Topic]
	if !exists {
		return fmt.Errorf("%s retains a deleted message on %s", node, m.Topic)
	}
	if got, err := strconv.Atoi(string(m.Payload)); err != nil || got < want {
		return fmt.Errorf("%s retains %q on %s, although message %d was acknowledged", node, m.Payload, m.Topic, want)
	}
	return nil
}
