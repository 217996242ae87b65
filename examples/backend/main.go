// Command backend prints the readings of a fleet, sends commands, and prints what became of each command.
//
// Each line of its input is a command: a name of your choice, a topic and a payload, such as
//
//	order-7 commands/oslo/pump start
//
// CENTRAL is the broker's URL, and PASSWORD is the password of the user backend. That user must be allowed to subscribe
// to $outcomes/commands/#, and the broker must track the commands:
//
//	messages:
//	  - {topics: ["commands/#"], track: true}
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	store, err := client.OpenFile("backend-session", client.FileOptions{})
	if err != nil {
		return err
	}
	defer store.Close()
	c, err := client.Dial(ctx, os.Getenv("CENTRAL"), client.Options{
		ClientID: "backend", Username: "backend", Password: []byte(os.Getenv("PASSWORD")),
		SessionExpiry: 7 * 24 * time.Hour, // readings and outcomes wait on the broker while the backend is down
		Store:         store,              // commands wait on disk while the broker is down
		OnResent:      printRefusal,
	})
	if err != nil {
		return err
	}
	defer c.Disconnect(ctx)
	if _, err := c.Subscribe(ctx, printReading, client.Filter("sensors/#", 2)); err != nil {
		return err
	}
	if _, err := c.Subscribe(ctx, printOutcome, client.Filter(client.OutcomePrefix+"commands/#", 1)); err != nil {
		return err
	}
	fmt.Println("ready")
	go sendCommands(ctx, c)
	select {
	case <-ctx.Done():
		return nil
	case <-c.Done():
		return c.Err()
	}
}

func sendCommands(ctx context.Context, c *client.Client) {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if err := send(ctx, c, lines.Text()); err != nil {
			log.Printf("cannot send %q: %v", lines.Text(), err)
		}
	}
	if err := lines.Err(); err != nil {
		log.Printf("cannot read further commands: %v", err)
	}
}

// send queues a command. Its outcomes repeat the correlation data, and so name it even after a restart.
func send(ctx context.Context, c *client.Client, line string) error {
	fields := strings.SplitN(line, " ", 3)
	if len(fields) < 3 {
		return errors.New("write NAME TOPIC PAYLOAD")
	}
	m := &client.Message{
		Correlation: []byte(fields[0]), Topic: fields[1], Payload: []byte(fields[2]),
		QoS: 2, Expiry: 3600, HasExpiry: true,
	}
	return c.PublishAsync(ctx, m, func(r client.Receipt, err error) { printRefusal(m, r, err) })
}

// printRefusal prints a command that the broker has not accepted. Such a command has no outcome.
func printRefusal(m *client.Message, _ client.Receipt, err error) {
	if err != nil && !errors.Is(err, client.ErrClosed) { // after ErrClosed, the next run sends it
		fmt.Printf("refused %q: %v\n", m.Correlation, err)
	}
}

func printReading(m *client.Received) { fmt.Printf("reading %q %q\n", m.Topic, m.Payload) }

// printOutcome may print an outcome twice. A database would use the ID and the client as a unique key.
func printOutcome(m *client.Received) {
	o, err := client.ParseOutcome(m.Payload)
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Printf("outcome %q %s client=%q reason=%q\n", o.Correlation, o.State, o.Client, o.Reason)
}
