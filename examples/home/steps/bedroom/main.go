// Command bedroom is a thermometer whose readings the broker cannot read.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
)

var server = "mqtt://localhost:1883"

func main() {
	ctx := context.Background()
	keys, err := encryption.OpenDevice("bin/sensor.keys")
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.Dial(ctx, server, client.Options{ClientID: "bedroom-sensor", Encryption: keys})
	if err != nil {
		log.Fatal(err)
	}
	if err := keys.Follow(ctx, c); err != nil { // also receives new keys later
		log.Fatal(err)
	}
	for {
		m := &client.Message{Topic: "home/bedroom/temperature", Payload: []byte("17.5"), QoS: 1, Retain: true}
		if _, err := c.Publish(ctx, m); err != nil {
			log.Fatal(err)
		}
		fmt.Println("it is 17.5 °C, and that is private")
		time.Sleep(2 * time.Second)
	}
}
