package devices

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/packet"
)

// Without a history, a device's values come from its retained messages, and from the messages that it sends while its
// page is open.

const (
	liveFor      = 2 * time.Minute // after the last request
	liveDevices  = 32              // client identifiers and topics
	liveMessages = 50              // of each
	liveBytes    = 4 << 10         // of each message
	maxRetained  = 50              // messages of a device
)

// live keeps the latest messages of a few devices. The zero value is ready, and does not observe the broker.
type live struct {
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

// follow starts or continues to collect a device's messages, and returns the messages collected so far, newest first.
func (l *live) follow(b *broker.Broker, x *subject) (all []recorder.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	keys := liveKeys{map[string]*liveFeed{}, map[string]*liveFeed{}}
	if old := l.wanted.Load(); old != nil {
		keys = liveKeys{maps.Clone(old.clients), maps.Clone(old.topics)}
	}
	feeds := keys.clients
	names := slices.Collect(maps.Keys(x.clients))
	if x.topic != "" {
		feeds = keys.topics
		names = []string{x.topic}
	}
	maps.DeleteFunc(feeds, func(_ string, f *liveFeed) bool { return now.Sub(f.asked) > liveFor })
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
		l.stop = b.Observe(l.observe)
		l.timer = time.AfterFunc(liveFor, l.end)
	}
	l.timer.Reset(liveFor)
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b recorder.Record) int { return int(b.Millis - a.Millis) })
	return all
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
		l.mu.Lock()
		kept := f.messages[max(0, len(f.messages)+1-liveMessages):]
		f.messages = append(kept, recorder.Record{Message: m, Client: o.ClientID, Millis: time.Now().UnixMilli()})
		l.mu.Unlock()
	}
}

// end stops observing, and frees the messages.
func (l *live) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stop != nil {
		l.stop()
		l.timer.Stop()
	}
	l.stop = nil
	l.wanted.Store(nil)
}

// recentTopics returns a function that lists, by client identifier, the topics of recently published retained messages.
// The function computes its result only once.
func (a *API) recentTopics(b *broker.Broker) func() map[string][]string {
	return sync.OnceValue(func() map[string][]string {
		all := map[string][]string{}
		for _, x := range b.RecentActivity().Activities {
			if x.Kind == broker.MessagePublished && x.Retain && len(all[x.ClientID]) < maxRetained {
				all[x.ClientID] = append(all[x.ClientID], x.Topic)
			}
		}
		return all
	})
}

// addRetained adds a device's retained messages to a chart. It looks at the topics to which the device has recently
// published, and at the topics in its access rules that contain its user name.
func (a *API) addRetained(b *broker.Broker, x *subject, c *chart, recent func() map[string][]string) {
	var filters []string
	if x.topic != "" {
		filters = []string{x.topic}
	} else if x.source == fromUser && a.users != nil && len(x.clients) > 0 {
		filters = slices.DeleteFunc(a.users.Accounts.TopicsOf(x.user).Publish, func(f string) bool {
			return !slices.Contains(strings.Split(f, "/"), x.name) || reading.IsCommand(f)
		})
	}
	for id := range x.clients {
		if x.topic == "" {
			filters = append(filters, recent()[id]...)
		}
	}
	seen := map[string]bool{}
	for _, filter := range filters {
		_ = b.Retained(filter, "", func(m broker.RetainedInfo) bool { // a topic that was cut is no filter
			if !seen[m.Topic] {
				c.add(&recorder.Record{Message: *m.Message(), Millis: m.Since.UnixMilli()})
			}
			seen[m.Topic] = true
			return len(seen) < maxRetained
		})
	}
}
