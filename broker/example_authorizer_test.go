package broker_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
)

// ownFolder is an Authorizer that lets each user publish and subscribe below users/NAME/.
type ownFolder struct{}

func (ownFolder) Access(q *broker.AccessRequest, _ func()) broker.Decision {
	if strings.ContainsAny(q.Client.Username, "+#/") {
		return broker.Deny // a user named + could subscribe to users/+/#, and read every folder
	}
	if strings.HasPrefix(q.Topic, "users/"+q.Client.Username+"/") {
		return broker.Allow
	}
	return broker.Deny
}

// Epoch is constant, because the rules never change.
func (ownFolder) Epoch() uint32 { return 0 }

// A user can publish to its own topics, but not to another user's. Add an Authenticator, or clients can claim any user
// name.
func ExampleAuthorizer() {
	b, err := broker.New(broker.Options{NoListeners: true, Authorizer: ownFolder{}})
	if err != nil {
		log.Fatal(err)
	}
	go b.Serve(context.Background())
	defer b.Close()
	address, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}

	c, err := client.Dial(context.Background(), address, client.Options{Username: "ada"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Disconnect(context.Background())
	for _, topic := range []string{"users/ada/lamp", "users/bob/lamp"} {
		_, err := c.Publish(context.Background(), &client.Message{Topic: topic, QoS: 1})
		fmt.Println(topic, "is allowed:", err == nil)
	}

	wildcard, err := client.Dial(context.Background(), address, client.Options{Username: "+"})
	if err != nil {
		log.Fatal(err)
	}
	defer wildcard.Disconnect(context.Background())
	_, err = wildcard.Subscribe(context.Background(), func(*client.Received) {}, client.Filter("users/+/#", 0))
	fmt.Println("users/+/# is allowed:", err == nil)
	// Output:
	// users/ada/lamp is allowed: true
	// users/bob/lamp is allowed: false
	// users/+/# is allowed: false
}
