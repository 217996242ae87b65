package broker_test

import (
	"context"
	"crypto/subtle"
	"fmt"
	"log"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// passwords is an Authenticator. A real one would store hashes, check them in another goroutine, and then call done.
type passwords map[string]string

func (p passwords) Auth(r *broker.AuthRequest, done func(broker.AuthAnswer)) {
	want, known := p[r.Client.Username]
	if !known || subtle.ConstantTimeCompare(r.Password, []byte(want)) != 1 {
		done(broker.AuthAnswer{Code: packet.BadUserNameOrPassword})
		return
	}
	done(broker.AuthAnswer{Code: packet.Success})
}

// Only a client with the right password connects.
func ExampleAuthenticator() {
	b, err := broker.New(broker.Options{NoListeners: true, Authenticator: passwords{"ada": "secret"}})
	if err != nil {
		log.Fatal(err)
	}
	go b.Serve(context.Background())
	defer b.Close()
	address, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}

	for _, password := range []string{"secret", "guess"} {
		c, err := client.Dial(context.Background(), address, client.Options{Username: "ada", Password: []byte(password)})
		fmt.Println(password, "is accepted:", err == nil)
		if err == nil {
			c.Disconnect(context.Background())
		}
	}
	// Output:
	// secret is accepted: true
	// guess is accepted: false
}
