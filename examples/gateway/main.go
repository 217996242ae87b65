// Command gateway is an edge broker that stores and forwards. It sends readings to a central broker and gets commands.
package main

import (
	"context"
	"log"
	"os"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/forward"
)

func main() {
	b, err := broker.New(broker.Options{Listeners: []broker.Listener{{URL: os.Getenv("LISTEN")}}, DataDir: "mqtt-data"})
	if err != nil {
		log.Fatal(err)
	}
	site := os.Getenv("SITE")
	bridge, err := forward.OpenBridge(context.Background(), b, "central", forward.BridgeOptions{
		URLs: []string{os.Getenv("CENTRAL")}, ClientID: site, Username: site, Password: os.Getenv("PASSWORD"),
		Out:       []forward.Rule{{Local: "sensors/#", Remote: "sensors/" + site + "/#"}},
		In:        []forward.Rule{{Local: "commands/#", Remote: "commands/" + site + "/#"}},
		MaxQueued: 256 << 20,
	})
	if err != nil {
		log.Fatal(err)
	}
	go bridge.Run(context.Background()) // until the broker closes
	log.Fatal(b.Serve(context.Background()))
}
