package devices

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// A probe names a device after its topic, so a client that a probe hears may have two names. This file finds the client
// behind such a name.

// heardName is the name that a probe has for a device.
type heardName struct{ probe, device string }

// sender is the client that has last published on a topic.
type sender struct {
	client   string // empty if it is not known
	will     string // the topic of its will, if the broker has seen it connect
	searched bool   // the history was asked
}

// senderCache remembers the senders of the topics that probes hear. joined.mu guards it.
type senderCache struct {
	byTopic map[string]*sender
	read    time.Time
}

const (
	// maxSenders limits the heard devices for which senders are sought. The broker remembers no more topics.
	maxSenders = 2048
	// sendersLast is how long the known senders are used before the broker is asked again.
	sendersLast = 10 * time.Second
)

// heardTopics returns the topics of the given devices, or nil if they are too many.
func heardTopics(m *monitor.Monitor, devices map[heardName]bool) map[heardName]string {
	if len(devices) == 0 || len(devices) > maxSenders {
		return nil
	}
	here := m.Location()
	isWanted := func(of series.Series, d *track.DeviceState) bool {
		return of.Location == here && devices[heardName{of.Probe, d.Device}]
	}
	topics := map[heardName]string{}
	for _, d := range m.Devices(monitor.Device{}, len(devices), isWanted) {
		topics[heardName{d.Probe, d.Device}] = d.Topic
	}
	return topics
}

// joinSenders records which of the heard devices are clients. topics holds the topic of each device that has no entry
// under its name. A device is its sender if that client sends for no other device of the probe, and if it bears the
// device's name. So a gateway, or a program that repeats the state of a sensor, stays a device of its own.
func (r *roster) joinSenders(topics map[heardName]string, senders map[string]*sender) {
	count := map[[2]string]int{} // the devices, by probe and sender
	for name, topic := range topics {
		if s := senders[topic]; s != nil {
			count[[2]string{name.probe, s.client}]++
		}
	}
	r.sentBy = map[heardName]int32{}
	for name, topic := range topics {
		s := senders[topic]
		if s == nil || s.client == "" || count[[2]string{name.probe, s.client}] > 1 {
			continue
		}
		if i := r.client(s.client); i >= 0 && hasWordsOf(name.device, s.client, r.all[i].User, s.will) {
			r.sentBy[name] = i
		}
	}
}

// keepHeardNames lets the name of a probe for a client lead to that client, unless another device has the name.
func (r *roster) keepHeardNames() {
	ambiguous := map[string]bool{}
	clients := map[string]int32{}
	for name, i := range r.sentBy {
		id := "heard:" + name.device
		if other, has := clients[id]; has && other != i {
			ambiguous[id] = true
		}
		clients[id] = i
	}
	for id, i := range clients {
		if _, has := r.others[id]; !has && !ambiguous[id] {
			r.others[id] = i
		}
	}
}

// hasWordsOf reports whether the texts contain each word of a name, ignoring case.
func hasWordsOf(name string, texts ...string) bool {
	wordsOf := func(text string) []string {
		return strings.FieldsFunc(strings.ToLower(text), func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) })
	}
	wanted := wordsOf(name)
	known := wordsOf(strings.Join(texts, " "))
	return len(wanted) > 0 && !slices.ContainsFunc(wanted, func(word string) bool { return !slices.Contains(known, word) })
}

// find returns the senders of the topics, and forgets those of other topics. h may be nil.
func (c *senderCache) find(ctx context.Context, b *broker.Broker, h *recorder.Store, topics map[heardName]string) map[string]*sender {
	known := c.byTopic
	c.byTopic = nil
	if len(topics) == 0 {
		return nil
	}
	c.byTopic = map[string]*sender{}
	isDue := time.Since(c.read) >= sendersLast
	for _, topic := range topics {
		c.byTopic[topic] = known[topic]
		if known[topic] == nil {
			c.byTopic[topic] = new(sender)
			isDue = true
		}
	}
	if isDue {
		c.read = time.Now()
		c.readRecent(b)
		c.readHistory(ctx, b, h)
	}
	return c.byTopic
}

// note records that a client has published on a topic. Myelin's own clients send for no device.
func (c *senderCache) note(b *broker.Broker, topic, client string) {
	s := c.byTopic[topic]
	if s != nil && client != "" && client != s.client && !privileged.Of(b).IsOwnClient(client) {
		s.client = client
		s.will = ""
	}
}

// readRecent finds the senders and their wills in the broker's memory.
func (c *senderCache) readRecent(b *broker.Broker) {
	wills := map[string]string{}                      // by client identifier
	for _, x := range b.RecentActivity().Activities { // the oldest first
		switch x.Kind {
		case broker.ClientConnected:
			wills[x.ClientID] = x.Topic
		case broker.MessagePublished:
			c.note(b, x.Topic, x.ClientID)
		}
	}
	for _, s := range c.byTopic {
		s.will = cmp.Or(wills[s.client], s.will)
	}
}

// readHistory finds the senders from before the start, and those at other nodes. It seeks each topic once.
func (c *senderCache) readHistory(ctx context.Context, b *broker.Broker, h *recorder.Store) {
	if h == nil {
		return
	}
	of := newSenders()
	for topic, s := range c.byTopic {
		if s.client == "" && !s.searched {
			of.Topics[topic] = true
		}
		s.searched = true
	}
	if len(of.Topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortRead)
	defer cancel()
	now := time.Now()
	// After an error, a device is listed under both names until it sends again.
	_ = h.ReadBack(ctx, recorder.Period{From: now.Add(-latestWithin)}, of, func(m *recorder.Record) bool {
		c.note(b, m.Topic, m.Client)
		if c.byTopic[m.Topic].client != "" {
			delete(of.Topics, m.Topic)
		}
		return len(of.Topics) > 0
	})
}
