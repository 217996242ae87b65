// Command heater heats a room. It accepts commands and answers requests.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

var server = "mqtt://localhost:1883"

func main() {
	ctx := context.Background()
	room := "kitchen"
	if len(os.Args) > 1 {
		room = os.Args[1]
	}
	target := "20"
	commands := "home/" + room + "/heater/set"
	command := func(m *client.Received) {
		target = string(m.Payload)
		fmt.Println("set to", target, "°C")
	}
	c, err := client.Dial(ctx, server, client.Options{
		ClientID:      room + "-heater",
		SessionExpiry: time.Hour, // how long commands are queued while the heater is offline
	})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.Subscribe(ctx, command, client.Filter(commands, 2)); err != nil {
		log.Fatal(err)
	}
	err = c.Respond(ctx, client.Filter("ask/"+room, 1), func(*client.Received) *client.Message {
		return &client.Message{Payload: []byte("19.5 °C, on its way to " + target + " °C"), QoS: 1}
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the heater is ready")
	<-c.Done()
}
