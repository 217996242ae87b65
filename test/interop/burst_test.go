package interop

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestClientTakesBurstOfMosquitto publishes a burst to a handler that is busy meanwhile. Mosquitto 2.0.11 then sends
// more than the Receive Maximum.
func TestClientTakesBurstOfMosquitto(t *testing.T) {
	const n = 3000
	for _, q := range []packet.QoS{1, 2} {
		t.Run(q.String(), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			url := mosquitto(t)
			connect := func() *client.Client {
				c, err := client.Dial(ctx, url, client.Options{NoReconnect: true})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				return c
			}
			reader := connect()
			writer := connect()
			published, release := context.WithCancel(ctx)
			defer release()
			got := make(chan string, n)
			handle := func(m *client.Received) {
				<-published.Done()
				got <- string(m.Payload)
			}
			if _, err := reader.Subscribe(ctx, handle, client.Filter("burst", q)); err != nil {
				t.Fatal(err)
			}
			for i := range n {
				if _, err := writer.Publish(ctx, &client.Message{Topic: "burst", Payload: fmt.Append(nil, i), QoS: q}); err != nil {
					t.Fatal(err)
				}
			}
			release()
			for seen := map[string]bool{}; len(seen) < n; {
				select {
				case payload := <-got:
					seen[payload] = true
				case <-reader.Done():
					t.Fatalf("the connection ends after %d of %d messages: %v", len(seen), n, reader.Err())
				case <-ctx.Done():
					t.Fatalf("got %d messages, want %d", len(seen), n)
				}
			}
		})
	}
}
