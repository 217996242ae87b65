package mosquittotools

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// errTimeout ends a subscriber after the timeout of -W.
var errTimeout = failuref(exitTimeout, "Timed out")

// errDone ends a subscriber that is finished.
var errDone = errors.New("done")

// subscriber prints messages for mosquitto_sub.
type subscriber struct {
	*tool
	ctx     context.Context
	stop    context.CancelCauseFunc
	count   int          // of the messages that were printed, or left out by --random-filter
	arrived atomic.Int64 // since the last line of --message-rate
}

// subscribe runs mosquitto_sub.
func (t *tool) subscribe(ctx context.Context) error {
	o, err := t.clientOptions()
	if err != nil {
		return err
	}
	x := &subscriber{tool: t}
	x.ctx, x.stop = context.WithCancelCause(ctx)
	defer x.stop(nil)
	o.ManualAck = true
	o.OnMessage = x.take // queued messages of the session
	o.OnState = func(e client.StateEvent) {
		var refused *client.ReasonError
		if e.State == client.Waiting && errors.As(e.Err, &refused) && refused.Permanent() {
			x.stop(t.failed(e.Err))
		}
	}
	if err := t.connect(ctx, o); err != nil {
		return err
	}
	if t.limit > 0 {
		defer time.AfterFunc(t.limit, func() { x.stop(errTimeout) }).Stop()
	}
	defer background.Start(x.ctx, x.sendSubscriptions)()
	if t.rate {
		defer background.Start(x.ctx, x.printRates)()
	}
	select {
	case <-x.ctx.Done():
	case <-x.c.Done():
		return t.failed(errors.Join(x.c.Err(), client.ErrClosed))
	}
	t.end(ctx.Err() != nil || errors.Is(context.Cause(x.ctx), errTimeout))
	if why := context.Cause(x.ctx); ctx.Err() == nil && !errors.Is(why, errDone) {
		return why
	}
	return nil
}

// end disconnects. If a signal or -W interrupted the tool, it asks an MQTT 5 server to publish the will.
func (t *tool) end(interrupted bool) {
	if interrupted && t.will.topic != "" && t.version >= packet.V5 {
		t.properties.disconnect.Code = packet.DisconnectWithWillMessage
	}
	t.disconnect()
}

// subscribeAll subscribes to the topics, and reports whether the tool continues.
func (x *subscriber) subscribeAll(ctx context.Context) bool {
	_, err := x.c.Subscribe(ctx, x.take, x.subscriptions(x.topics...)...)
	refused, isRefused := errors.AsType[*client.SubscribeError](err)
	if !isRefused {
		return err == nil
	}
	if !slices.ContainsFunc(refused.Codes, func(c packet.Reason) bool { return !c.Failed() }) {
		x.complain("All subscription requests were denied.")
		x.stop(errDone) // with exit code 0, like Mosquitto's tool
		return false
	}
	x.complain("Warning: %s", show.Clean(refused.Error()))
	return true
}

// sendSubscriptions begins and ends the subscriptions of the command line.
func (x *subscriber) sendSubscriptions(ctx context.Context) {
	if len(x.topics) > 0 && !x.subscribeAll(ctx) {
		return
	}
	if len(x.unsubscribe) > 0 {
		if err := x.c.Unsubscribe(ctx, x.unsubscribe...); err != nil && ctx.Err() == nil {
			x.complain("Warning: %s", show.Clean(err.Error()))
		}
	}
	if x.onlySubscribe {
		x.stop(errDone)
	}
}

func (s *settings) subscriptions(filters ...string) (all []client.Subscription) {
	for _, f := range filters {
		all = append(all, client.Subscription{
			Filter: f, QoS: s.qos, RetainAsPublished: s.asPublished, RetainHandling: s.handling, ID: s.properties.subscriptionID,
		})
	}
	return all
}

// take prints a message, and then acknowledges it.
func (x *subscriber) take(m *client.Received) {
	if x.ctx.Err() != nil {
		return // the server sends it again if it keeps the session
	}
	if x.rate {
		x.arrived.Add(1)
		m.Ack()
		return
	}
	if x.onlyRetained && !m.Retain {
		x.stop(errDone)
		return
	}
	wanted := !(x.noRetained && m.Retain) && !slices.ContainsFunc(x.without, func(f string) bool { return topic.Match(f, m.Topic) })
	if wanted && x.remove && m.Retain {
		if err := x.send(x.ctx, &client.Message{Topic: m.Topic, Retain: true, QoS: packet.AtLeastOnce}); err != nil {
			x.complain("%v", err)
		}
	}
	if !wanted {
		m.Ack()
		return
	}
	if x.share >= 100*rand.Float64() {
		if err := x.printMessage(m); err != nil {
			x.stop(err)
			return
		}
	}
	m.Ack()
	x.count++
	if x.count == x.settings.count {
		x.stop(errDone)
	}
}

// printMessage prints a message in the selected format.
func (t *tool) printMessage(m *client.Received) error {
	if t.properties.subscriptionID == 0 {
		m.SubscriptionIDs = nil // the client's own
	}
	var b []byte
	switch {
	case t.formatted:
		var ok bool
		if b, ok = t.format.append(b, m, t.pretty, t.terminal); !ok {
			t.complain("Error: The payload is not valid JSON on topic %s.", show.Clean(m.Topic))
		}
	case t.verbose && len(m.Payload) == 0:
		b = append(append(b, m.Topic...), " (null)"...)
	case len(m.Payload) == 0:
		return nil
	case t.verbose:
		b = append(append(append(b, m.Topic...), ' '), m.Payload...)
	default:
		b = append(b, m.Payload...)
	}
	if t.terminal && !t.formatted {
		b = show.AppendCleanLines(nil, b)
	}
	if !t.noNewline {
		b = append(b, '\n')
	}
	if t.watch {
		b = t.placeOnScreen(m.Topic, b)
	}
	_, err := t.out.Write(b) // SIGPIPE ends the program when the reader is gone
	return err
}
