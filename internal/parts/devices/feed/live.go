package feed

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// Without a history, a device's values come from its retained messages, and from the messages that it sends while its
// page is open.

const (
	liveFor      = 2 * time.Minute // after the last request
	liveDevices  = 32              // client identifiers and topics
	liveMessages = 50              // of each
	liveBytes    = 4 << 10         // of each message
)

// live keeps the latest messages of a few devices.
type live struct {
	values *Feed
	wanted atomic.Pointer[liveKeys] // the observer reads it without the lock

	mu    sync.Mutex // guards the fields below, and each liveFeed
	stop  func()     // nil: it does not observe
	timer *time.Timer
}

type liveKeys struct{ clients, topics map[string]*liveFeed }

type liveFeed struct {
	asked    time.Time
	messages []recorder.Record // the oldest first
}

// Follow starts or continues to collect the messages on some topics or, if topics is nil, of some clients. It returns
// the messages collected so far, newest first.
func (f *Feed) Follow(topics, clients []string) []recorder.Record {
	all, hasShrunk := f.live.renew(topics, clients)
	if hasShrunk {
		f.live.dropUnheardAlarms()
	}
	return all
}

// StopFollowing ends all that Follow has started.
func (f *Feed) StopFollowing() { f.live.end() }

// dropUnheardAlarms removes the alarms whose ends the broker would no longer hear.
func (l *live) dropUnheardAlarms() {
	if l.values.hearsDetectors.Load() {
		return
	}
	keys := cmp.Or(l.wanted.Load(), new(liveKeys))
	l.values.Remove(func(v *current.Value) bool {
		isHeard := keys.clients[v.Sender.Client] != nil || keys.topics[v.Topic] != nil
		return v.Source == current.Glimpsed && !isHeard && v.Detection() == reading.Alarm
	})
	l.values.retained.restart()
}

// renew implements Follow. hasShrunk says that it has stopped following another device.
func (l *live) renew(topics, clients []string) (all []recorder.Record, hasShrunk bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	keys := liveKeys{map[string]*liveFeed{}, map[string]*liveFeed{}}
	if old := l.wanted.Load(); old != nil {
		keys = liveKeys{maps.Clone(old.clients), maps.Clone(old.topics)}
	}
	feeds := keys.clients
	names := clients
	if topics != nil {
		feeds = keys.topics
		names = topics
	}
	before := len(feeds)
	maps.DeleteFunc(feeds, func(_ string, f *liveFeed) bool { return now.Sub(f.asked) > liveFor })
	hasShrunk = len(feeds) < before
	for _, name := range names {
		if feeds[name] == nil && len(feeds) < liveDevices {
			feeds[name] = new(liveFeed)
		}
		if f := feeds[name]; f != nil {
			f.asked = now
			all = append(all, f.messages...)
		}
	}
	l.wanted.Store(&keys)
	if l.stop == nil {
		l.stop = l.values.o.Broker.Observe(l.observe)
		l.timer = time.AfterFunc(liveFor, l.end)
	}
	l.timer.Reset(liveFor)
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b recorder.Record) int { return int(b.Millis - a.Millis) })
	return all, hasShrunk
}

func (l *live) observe(o broker.Observation) {
	keys := l.wanted.Load()
	if o.Kind != broker.Published || keys == nil {
		return
	}
	for _, f := range [...]*liveFeed{keys.clients[o.ClientID], keys.topics[string(o.Message.Topic())]} {
		if f == nil || len(o.Message.Topic())+len(o.Message.Payload()) > liveBytes {
			continue
		}
		m := packet.Message{
			Topic: string(o.Message.Topic()), Payload: bytes.Clone(o.Message.Payload()), QoS: o.Message.QoS(), Retain: o.Message.Retain(),
		}
		if recorder.Hides(&m, o.ClientID, nil) {
			return
		}
		m.Payload = reading.MaskSecrets(m.Topic, m.Payload)
		l.mu.Lock()
		kept := f.messages[max(0, len(f.messages)+1-liveMessages):]
		f.messages = append(kept, recorder.Record{Message: m, Client: o.ClientID, Millis: time.Now().UnixMilli()})
		heard := MessageOf(&f.messages[len(kept)])
		heard.Source = current.Glimpsed
		l.values.Offer(heard)
		l.mu.Unlock()
	}
}

// end stops observing, and frees the messages.
func (l *live) end() {
	l.mu.Lock()
	if l.stop != nil {
		l.stop()
		l.timer.Stop()
	}
	l.stop = nil
	l.wanted.Store(nil)
	wasUsed := l.timer != nil
	l.mu.Unlock()
	if wasUsed {
		l.dropUnheardAlarms()
	}
}
