package broker_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
)

// hideSecrets is a ReadFilter that blocks the topics under secret/ for all clients.
type hideSecrets struct{}

// Access gets the filter of each subscription, and the topic of each message that a client sends or would receive.
func (hideSecrets) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	if strings.HasPrefix(q.Topic, "secret/") {
		return broker.Deny
	}
	return broker.Allow
}

// Filters makes the broker check each delivery, with the action Receive.
func (hideSecrets) Filters() bool { return true }

// Epoch is constant, because the rules never change.
func (hideSecrets) Epoch() uint32 { return 0 }

// The filter # does not begin with secret/, so the client may subscribe to it. The broker then withholds each message
// whose topic is denied.
func ExampleReadFilter() {
	ctx := context.Background()
	b, err := broker.New(broker.Options{NoListeners: true, Authorizer: hideSecrets{}})
	if err != nil {
		log.Fatal(err)
	}
	go b.Serve(ctx)
	defer b.Close()
	address, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}

	c, err := client.Dial(ctx, address, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Disconnect(ctx)
	received := make(chan string, 2)
	if _, err := c.Subscribe(ctx, func(m *client.Received) { received <- m.Topic }, client.Filter("#", 1)); err != nil {
		log.Fatal(err)
	}

	// The program itself may publish to any topic.
	for _, topic := range []string{"secret/door-code", "home/temperature"} {
		if err := b.Publish(ctx, broker.Message{Topic: topic, QoS: 1}); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("first message:", <-received)
	// Output: first message: home/temperature
}
