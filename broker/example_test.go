package broker_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// This program embeds a broker that listens on a free loopback port, and publishes and subscribes in-process. The
// broker keeps everything in memory; with a DataDir, it would store messages on disk before acknowledging them.
func Example() {
	b, err := broker.New(broker.Options{Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}}})
	if err != nil {
		panic(err)
	}
	go b.Serve(context.Background())
	defer b.Close()

	got := make(chan string)
	b.Subscribe("home/+/temperature", broker.SubscribeOptions{}, func(m *broker.Message) { got <- string(m.Payload) })
	b.Publish(context.Background(), broker.Message{Topic: "home/heater/temperature", Payload: []byte("21.5")})
	fmt.Println(<-got)
	// Output: 21.5
}

// The HTTP server owns the port. It proxies /mqtt to a loopback WebSocket listener, which reads each client's address
// from X-Forwarded-For.
func ExampleListener_sharedPort() {
	b, err := broker.New(broker.Options{NoListeners: true})
	if err != nil {
		log.Fatal(err)
	}
	go b.Serve(context.Background())
	defer b.Close()
	inner, err := b.Listen(broker.Listener{
		URL:    "ws://127.0.0.1:0/mqtt",
		Access: broker.Access{HTTPProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	})
	if err != nil {
		log.Fatal(err)
	}
	target, err := url.Parse(inner)
	if err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("/mqtt", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target.Host}))
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") })
	web := httptest.NewServer(mux) // or http.ListenAndServe(":8080", mux)
	defer web.Close()

	page, err := http.Get(web.URL)
	if err != nil {
		log.Fatal(err)
	}
	defer page.Body.Close()
	fmt.Println("HTTP:", page.Status)
	c, err := client.Dial(context.Background(), "ws://"+web.Listener.Addr().String()+"/mqtt", client.Options{ClientID: "browser"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Disconnect(context.Background())
	session, _ := b.Session("browser")
	fmt.Println("MQTT:", session.ClientID)
	// Output:
	// HTTP: 200 OK
	// MQTT: browser
}

// The callbacks run on an event loop, so they hand the work to another goroutine.
func ExampleEvents() {
	news := make(chan string, 100)
	report := func(text string) {
		select {
		case news <- text:
		default: // callbacks must never block
		}
	}
	events := broker.Events{
		Connected:    func(c *broker.Client, _ bool) { report(c.ID + " has connected") },
		Disconnected: func(c *broker.Client, _ packet.Reason, _ error) { report(c.ID + " has left") },
	}
	b, err := broker.New(broker.Options{NoListeners: true, Events: events})
	if err != nil {
		log.Fatal(err)
	}
	go b.Serve(context.Background())
	defer b.Close()
	address, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}

	c, err := client.Dial(context.Background(), address, client.Options{ClientID: "heater"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-news)
	c.Disconnect(context.Background())
	fmt.Println(<-news)
	// Output:
	// heater has connected
	// heater has left
}
