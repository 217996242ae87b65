// Command phone asks the heater of a room for the temperature.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

var server = "mqtt://localhost:1883"

func main() {
	if len(os.Args) != 2 {
		log.Fatal("name a room")
	}
	room := os.Args[1]
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, server, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	// The request expires with ctx, so a heater that wakes later does not get it.
	answer, err := c.Request(ctx, &client.Message{Topic: "ask/" + room, QoS: 1})
	var refused *client.ReasonError
	switch {
	case err == nil:
		fmt.Printf("%s: %s\n", room, answer.Payload)
	case errors.As(err, &refused) && refused.Code == packet.NoMatchingSubscribers:
		fmt.Println("there is no heater in the", room)
	case errors.Is(err, context.DeadlineExceeded):
		fmt.Println("the heater in the", room, "sleeps")
	default:
		log.Fatal(err)
	}
}
