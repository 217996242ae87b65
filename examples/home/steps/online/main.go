// Command online is a door contact that reports whether it is online.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

var server = "mqtt://localhost:1883"

func main() {
	ctx := context.Background()
	status := func(text string) client.Message {
		return client.Message{Topic: "home/hall/online", Payload: []byte(text), QoS: 1, Retain: true}
	}
	connected := make(chan bool, 1)
	c, err := client.Dial(ctx, server, client.Options{
		ClientID:  "hall-door",
		KeepAlive: 5 * time.Second,
		Will:      &packet.Will{Message: status("offline")}, // the broker publishes it if the device disappears
		OnState: func(e client.StateEvent) {
			if e.State == client.Connected {
				connected <- true
			}
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	for range connected { // also after a reconnect
		online := status("online")
		if _, err := c.Publish(ctx, &online); err != nil {
			log.Fatal(err)
		}
		fmt.Println("the door contact is online")
	}
}
