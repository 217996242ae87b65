// Command rule is a broker with a rule in Go: readings under sensors/ must be JSON and are tagged with their sender.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	b, err := broker.New(broker.Options{OnPublish: rule})
	if err == nil {
		err = b.Serve(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func rule(c *broker.Client, m *broker.Message) packet.Reason {
	if !strings.HasPrefix(m.Topic, "sensors/") || len(m.Payload) == 0 { // an empty payload removes a retained message
		return packet.Success
	}
	if !json.Valid(m.Payload) {
		return packet.PayloadFormatInvalid
	}
	m.User = slices.DeleteFunc(m.User, func(p packet.UserProperty) bool { return p.Key == "sender" })
	m.User = append(m.User, packet.UserProperty{Key: "sender", Value: c.ID})
	return packet.Success
}
