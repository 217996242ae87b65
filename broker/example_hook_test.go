package broker_test

import (
	"context"
	"fmt"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// The hook drops empty messages and adds the sender's name to the rest. It must not call the broker, so a subscription
// publishes the second message.
func ExampleOptions_onPublish() {
	ctx := context.Background()
	started := make(chan struct{})
	b, err := broker.New(broker.Options{
		Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}},
		Events:    broker.Events{Started: func() { close(started) }},
		OnPublish: func(c *broker.Client, m *broker.Message) packet.Reason {
			if len(m.Payload) == 0 {
				return packet.ImplementationSpecificError
			}
			m.User = []packet.UserProperty{{Key: "sender", Value: c.ID}} // replaces whatever the client claims
			return packet.Success
		},
	})
	if err != nil {
		panic(err)
	}
	go b.Serve(ctx)
	defer b.Close()
	<-started

	b.Subscribe("home/#", broker.SubscribeOptions{}, func(m *broker.Message) {
		b.Publish(ctx, broker.Message{Topic: "by/" + m.User[0].Value, Payload: m.Payload})
	})
	copies := make(chan string)
	b.Subscribe("by/#", broker.SubscribeOptions{}, func(m *broker.Message) { copies <- m.Topic + " " + string(m.Payload) })

	device, err := client.Dial(ctx, b.Addresses()[0], client.Options{ClientID: "heater"})
	if err != nil {
		panic(err)
	}
	defer device.Disconnect(ctx)
	device.Publish(ctx, &client.Message{Topic: "home/temperature"})
	device.Publish(ctx, &client.Message{Topic: "home/temperature", Payload: []byte("21.5")})
	fmt.Println(<-copies)
	// Output: by/heater 21.5
}
