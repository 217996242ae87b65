package mosquittotools

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/packet"
)

// publish runs mosquitto_pub.
func (t *tool) publish(ctx context.Context) error {
	m := t.properties.publish
	m.Topic = t.topics[0]
	m.QoS = t.qos
	m.Retain = t.settings.retain
	if err := t.loadPayload(ctx, &m); err != nil {
		return err
	}
	o, err := t.clientOptions()
	if err != nil {
		return err
	}
	lines := t.source.kind == 'l'
	o.NoReconnect = !lines
	o.QueueQoS0 = lines
	if err := t.connect(ctx, o); err != nil {
		return err
	}
	if lines {
		err = t.lines(ctx, &m)
	} else {
		err = t.repeat(ctx, &m)
	}
	if err == nil {
		err = t.c.Flush(ctx)
	}
	if ctx.Err() != nil {
		return failuref(exitInterrupted, "Interrupted")
	}
	if lost := t.c.Err(); lost != nil {
		return t.failed(lost)
	}
	t.disconnect()
	return err
}

// loadPayload reads the payload, unless each line of standard input is a payload.
func (t *tool) loadPayload(ctx context.Context, m *client.Message) (err error) {
	switch t.source.kind {
	case 'm':
		m.Payload = []byte(t.source.text)
	case 'f':
		m.Payload, err = background.Await(ctx, func() ([]byte, error) { return readable.File(t.source.text, packet.MaxRemaining) })
	case 's':
		m.Payload, err = background.Await(ctx, func() ([]byte, error) { return readable.All(t.stdin, packet.MaxRemaining) })
		if err == nil && len(m.Payload) == 0 {
			err = errors.New("standard input is empty")
		}
	}
	if ctx.Err() != nil {
		return failuref(exitInterrupted, "Interrupted")
	}
	if err != nil {
		return failuref(exitFailure, "Error: load the message: %v.", err)
	}
	return nil
}

// send publishes m without waiting for the acknowledgement. If the server later refuses the message, a warning is
// printed.
func (t *tool) send(ctx context.Context, m *client.Message) error {
	t.sent++
	n := t.sent
	err := t.c.PublishAsync(ctx, m, func(r client.Receipt, _ error) {
		if r.Code.Failed() {
			t.complain("Warning: Publish %d failed: %s.", n, sentence(r.Code.String()))
		}
	})
	if err != nil && t.c.Err() == nil && ctx.Err() == nil {
		return failuref(exitFailure, "Error: %v.", err)
	}
	return nil
}

func (t *tool) repeat(ctx context.Context, m *client.Message) error {
	for n := range t.source.repeat {
		if n > 0 && t.source.delay > 0 {
			select {
			case <-time.After(t.source.delay):
			case <-t.c.Done():
				return nil // publish reports the error
			case <-ctx.Done():
				return nil
			}
		}
		if err := t.send(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// lines publishes each line as soon as it is read.
func (t *tool) lines(ctx context.Context, m *client.Message) error {
	lines := make(chan []byte)
	var ended error // set before lines is closed
	go func() {     // a blocked read lasts until the end of the program
		defer close(lines)
		next := readable.Lines(t.stdin, readable.MaxLine)
		for {
			var line []byte
			if line, ended = next(); ended != nil {
				return
			}
			lines <- line
		}
	}()
	for {
		select {
		case line, ok := <-lines:
			if !ok && errors.Is(ended, io.EOF) {
				return nil
			} else if !ok {
				_ = t.c.Flush(ctx) // the earlier lines; publish reports a lost connection
				return failuref(exitFailure, "Error: read line %d of standard input: %v.", t.sent+1, ended)
			}
			m.Payload = line
			if err := t.send(ctx, m); err != nil {
				return err
			}
		case <-t.c.Done():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}
