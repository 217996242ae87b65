package mosquittotools

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// TestRemoveManyRetained removes more retained messages than the client's queue holds, while the others still arrive.
func TestRemoveManyRetained(t *testing.T) {
	const n = 20_000
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	b, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	for i := range n {
		if err := b.Publish(ctx, broker.Message{Topic: fmt.Sprint("old/", i), Payload: []byte("x"), Retain: true}); err != nil {
			t.Fatal(err)
		}
	}
	args := strings.Fields(fmt.Sprintf("-L %s/old/# -d --remove-retained -C %d", strings.Replace(url, "tcp", "mqtt", 1), n))
	var said strings.Builder
	code := Run(ctx, "mosquitto_sub", Process{Args: args, Stdout: io.Discard, Stderr: &said})
	if code != 0 || ctx.Err() != nil {
		t.Errorf("got the exit code %d and %v, want an end after %d messages: %s", code, ctx.Err(), n, &said)
	}
}
