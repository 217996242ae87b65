package mosquittotools

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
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

// interruptedOutput interrupts the tool during a slow write.
type interruptedOutput struct {
	interrupt func()
	written   atomic.Bool
}

func (o *interruptedOutput) Write(b []byte) (int, error) {
	o.interrupt()
	time.Sleep(200 * time.Millisecond) // a tool that does not wait returns in this time
	o.written.Store(true)
	return len(b), nil
}

type denyAll struct{}

func (denyAll) Access(*broker.AccessRequest, func()) broker.Decision { return broker.Deny }
func (denyAll) Epoch() uint32                                        { return 0 }

func TestSubscriberReturnsAfterItsLastWrite(t *testing.T) {
	for name, x := range map[string]struct {
		options broker.Options
		flags   string
	}{
		"message rate":         {flags: "--message-rate"},
		"refused subscription": {options: broker.Options{Authorizer: denyAll{}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, url := inprocess.Start(t, x.options, broker.Listener{URL: "tcp://127.0.0.1:0"})
			args := strings.Fields(fmt.Sprintf("-L %s/a %s", strings.Replace(url, "tcp", "mqtt", 1), x.flags))
			out := &interruptedOutput{interrupt: cancel}
			Run(ctx, "mosquitto_sub", Process{Args: args, Stdout: out, Stderr: out})
			if !out.written.Load() {
				t.Error("the tool returned before its output was written")
			}
		})
	}
}
