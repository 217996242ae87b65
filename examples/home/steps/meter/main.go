// Command meter measures electricity use in the cellar, where the network is unreliable. No reading is lost.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

var server = "mqtt://localhost:1883"

func main() {
	ctx := context.Background()
	session, err := client.OpenFile(filepath.Join(os.TempDir(), "cellar-meter"), client.FileOptions{})
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(client.Options{
		Servers:       []string{server},
		ClientID:      "cellar-meter",
		SessionExpiry: time.Hour,
		Store:         session, // readings wait on disk until the broker has them
		RetryConnect:  true,
		MaxBackoff:    2 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	go c.Connect(ctx)
	for reading := 1; ; reading++ {
		m := &client.Message{Topic: "home/cellar/meter", Payload: fmt.Append(nil, reading), QoS: 2}
		if err := c.PublishAsync(ctx, m, nil); err != nil { // does not wait for the broker
			log.Fatal(err)
		}
		time.Sleep(time.Second)
		s := c.Stats()
		fmt.Printf("reading %d, %d wait for the broker\n", reading, s.Queued+s.Inflight)
	}
}
