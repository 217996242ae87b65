package mosquittotools

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// request runs mosquitto_rr: it sends a message, and prints the first one that arrives on the response topic.
func (t *tool) request(ctx context.Context) error {
	m := t.properties.publish
	m.Topic = t.topics[0]
	m.QoS = t.qos
	m.ResponseTopic = t.response
	if err := t.loadPayload(ctx, &m); err != nil {
		return err
	}
	o, err := t.clientOptions()
	if err != nil {
		return err
	}
	o.NoReconnect = true
	if err := t.connect(ctx, o); err != nil {
		return err
	}
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if t.limit > 0 {
		defer time.AfterFunc(t.limit, func() { stop(errTimeout) }).Stop()
	}
	answers := make(chan *client.Received, 1)
	take := func(m *client.Received) {
		if m.Retain && t.noRetained {
			return
		}
		select {
		case answers <- m:
		default: // there is already a response
		}
	}
	_, err = t.c.Subscribe(work, take, t.subscriptions(t.response)...)
	if refused, ok := errors.AsType[*client.SubscribeError](err); ok {
		t.complain("%s", show.Clean(refused.Error()))
		t.disconnect()
		return nil // exit code 0, like Mosquitto's tool
	}
	asked := time.Now()
	if err == nil {
		if err := t.send(work, &m); err != nil {
			t.disconnect()
			return err
		}
	}
	if err != nil && work.Err() == nil && t.c.Err() == nil {
		t.disconnect()
		return failuref(exitFailure, "Error: %v.", err)
	}
	select {
	case m := <-answers:
		defer t.disconnect()
		return t.printResponse(m, time.Since(asked))
	case <-work.Done():
		t.end(true)
		if ctx.Err() != nil {
			return nil
		}
		return context.Cause(work)
	case <-t.c.Done():
		return t.failed(errors.Join(t.c.Err(), client.ErrClosed))
	}
}

func (t *tool) printResponse(m *client.Received, took time.Duration) error {
	err := t.printMessage(m)
	if err == nil && t.latency {
		_, err = fmt.Fprintln(t.out, "Latency:", formatLatency(took))
	}
	return err
}
