package feed

import (
	"bytes"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// An alarm must be listed even if its message is neither retained nor kept by a history. So the feed looks for
// detectors in the sample of messages that the broker takes anyway. The cost of that does not grow with the load.

// discoveryPause lets a burst of discovery messages be retained before they are read.
const discoveryPause = time.Second

// HearDetectors takes the messages of detectors on topics that no history keeps, until stop is called. A cluster node
// must not call it, because the end of an alarm may reach another node.
func (f *Feed) HearDetectors(ctx context.Context) (stop func()) {
	f.hearsDetectors.Store(true)
	discovered := make(chan struct{}, 1)
	_ = f.o.Broker.Retained(declared.Prefix+"#", "", func(x broker.RetainedInfo) bool { // the filter is valid
		if !f.Keeps(x.Topic) {
			background.Wake(discovered)
		}
		return false
	})
	stopWatching := privileged.Of(f.o.Broker).WatchSample(func(client string, p *packet.Publish) { f.skim(client, p, discovered) })
	stopReading := background.Start(ctx, func(ctx context.Context) { f.readDiscovery(ctx, discovered) })
	return func() {
		stopWatching()
		stopReading()
	}
}

// skim copies a message that may begin or end an alarm, and signals a discovery message. It runs on the way of that
// message.
func (f *Feed) skim(client string, p *packet.Publish, discovered chan struct{}) {
	name := string(p.Topic())
	payload := p.Payload()
	switch {
	case f.Keeps(name):
	case declared.IsTopic(name):
		background.Wake(discovered)
	case len(payload) <= liveBytes && f.mayChangeAlarm(name, payload) && !recorder.Hides(p.Message(), client, f.settings().Except):
		f.Offer(current.Message{
			Topic: name, Client: client, Payload: bytes.Clone(payload), Millis: time.Now().UnixMilli(), Source: current.Glimpsed,
		})
	}
}

func (f *Feed) mayChangeAlarm(topic string, payload []byte) bool {
	mayName, _ := reading.Skim(topic, payload)
	return mayName || len(payload) == 0 || f.Index().InterestIn(topic).Detector
}

// readDiscovery reads the retained discovery messages after each signal, until ctx ends. Otherwise a discovered
// detector would be unknown until the first request.
func (f *Feed) readDiscovery(ctx context.Context, discovered <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-discovered:
		}
		if clock.Sleep(ctx, max(discoveryPause, f.retained.untilNext())) == nil {
			f.ReadRetained()
			f.declarations.apply()
		}
	}
}
