package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// RetainedInfo describes a retained message.
type RetainedInfo struct {
	Topic   string
	QoS     packet.QoS
	Since   time.Time     // when it was published
	Expiry  time.Duration // the rest of its expiry interval; 0: it does not expire
	Size    int           // of the payload
	Message func() *Message
}

// Retained calls f for the retained messages that match a filter, ordered by topic, until f returns false. It begins
// after the topic after, or with the first if that is empty. An empty filter selects all topics except $SYS, including
// others that begin with $.
func (b *Broker) Retained(filter, after string, f func(RetainedInfo) bool) error {
	if filter != "" {
		if p, err := topic.ParseFilter(filter); err != nil || p.Share != "" {
			return fmt.Errorf("%q is not a topic filter", filter)
		}
	}
	c := b.store.Retained(filter)
	if after != "" {
		if !topic.HasWildcard(filter) && filter != "" {
			return nil // it was the only one
		}
		c.After(after)
	}
	for more, on := true, true; more && on; {
		now := uint32(b.now() / 1e9)
		more = c.Next(1024, func(name string, m *packet.Publish) bool {
			if _, expired := m.Left(now); !expired {
				on = f(b.retainedInfo(name, m, now))
			}
			return on
		})
	}
	return nil
}

// RetainedLevel is a level of the topics that have retained messages.
type RetainedLevel struct {
	Topic   string        // the topic name up to this level
	Topics  int           // number of retained messages of this topic and of those below it
	Message *RetainedInfo // the message of this topic itself; nil: there is none

	expired bool // the topic itself has a message that has expired, and will be removed
}

// Place is the position of the level among its siblings, for RetainedLevels.
func (l *RetainedLevel) Place() string {
	if l.Message != nil || l.expired {
		return l.Topic
	}
	return l.Topic + "/"
}

// RetainedLevels returns up to limit levels of topic names, including $SYS. above is the beginning of the names up to a
// separator, or empty for the first levels. The list begins behind the level whose Place is after, or at the start if
// that is empty. A level whose messages have expired may be listed with 0 Topics.
func (b *Broker) RetainedLevels(above, after string, limit int) []RetainedLevel {
	var found []route.Level[*packet.Publish]
	if strings.HasPrefix(above, string(sysPrefix)) {
		found = b.sys.Levels(above, after, limit)
	} else {
		found = b.store.RetainedLevels(above, after, limit)
		if above == "" && after < string(sysPrefix) {
			found = append(found, b.sys.Levels("", "", 1)...)
			slices.SortStableFunc(found, func(x, y route.Level[*packet.Publish]) int { return strings.Compare(x.Place(), y.Place()) })
			found = found[:min(len(found), limit)]
		}
	}
	levels, now := make([]RetainedLevel, len(found)), uint32(b.now()/1e9)
	for i, l := range found {
		levels[i] = b.retainedLevel(l, now)
	}
	return levels
}

func (b *Broker) retainedInfo(name string, m *packet.Publish, now uint32) RetainedInfo {
	left, _ := m.Left(now)
	return RetainedInfo{
		Topic: name, QoS: m.QoS(), Since: b.wallSecond(m.At), Expiry: time.Duration(left) * time.Second,
		Size: len(m.Payload()), Message: m.Message,
	}
}

// RetainedLevel describes one of these levels.
func (b *Broker) RetainedLevel(topic string) RetainedLevel {
	if topic == "$SYS" || strings.HasPrefix(topic, string(sysPrefix)) {
		return b.retainedLevel(b.sys.Level(topic), uint32(b.now()/1e9))
	}
	return b.retainedLevel(b.store.RetainedLevel(topic), uint32(b.now()/1e9))
}

func (b *Broker) retainedLevel(l route.Level[*packet.Publish], now uint32) RetainedLevel {
	x := RetainedLevel{Topic: l.Name, Topics: l.Below}
	if l.Has {
		if _, x.expired = l.Message.Left(now); x.expired {
			return x
		}
		x.Topics++
		x.Message = new(b.retainedInfo(l.Name, l.Message, now))
	}
	return x
}

// ClearRetained removes the retained messages of topics. It publishes empty messages, as a client would. When it
// returns without an error, the removal is as durable as an acknowledged message.
func (b *Broker) ClearRetained(ctx context.Context, topics []string) error {
	for i, t := range topics {
		m := Message{Topic: t, Retain: true}
		if i == len(topics)-1 {
			m.QoS = packet.AtLeastOnce // when it is stored, so are the others
		}
		if err := b.Publish(ctx, m); err != nil {
			return err
		}
	}
	return nil
}
