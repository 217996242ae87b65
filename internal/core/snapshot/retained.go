package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Retained lists the retained messages of a broker.
type Retained struct {
	Store store.Engine
	Sys   *route.Retained[*packet.Publish] // the $SYS topics, except the presence messages in the store
	Now   func() uint32                    // the broker's clock, in Unix seconds
	Wall  func(uint32) time.Time           // converts a result of Now
}

const sysPrefix = "$SYS/"

// RetainedInfo describes a retained message.
type RetainedInfo struct {
	Topic   string
	QoS     packet.QoS
	Since   time.Time     // when it was published
	Expiry  time.Duration // remaining expiry interval; 0 if it does not expire
	Size    int           // of the payload
	Message func() *packet.Message

	imported bool
}

// IsImported reports whether a message comes from the database of another broker. It is not a method, because
// RetainedInfo is public.
func IsImported(m *RetainedInfo) bool { return m.imported }

// Each calls f for each unexpired retained message that matches filter, in topic order, until f returns false. An empty
// filter selects all topics. If after is not empty, the listing starts after that topic.
func (r Retained) Each(filter, after string, f func(RetainedInfo) bool) error {
	if filter != "" {
		if p, err := topic.ParseFilter(filter); err != nil || p.Share != "" {
			return fmt.Errorf("%q is not a topic filter", filter)
		}
	}
	c := r.Store.Retained(filter)
	if after != "" {
		if !topic.HasWildcard(filter) && filter != "" {
			return nil // the filter matches a single topic, which has already been listed
		}
		c.After(after)
	}
	for more, on := true, true; more && on; {
		now := r.Now()
		more = c.Next(1024, func(name string, m *packet.Publish) bool {
			if _, expired := m.Left(now); !expired {
				on = f(r.info(name, m, now))
			}
			return on
		})
	}
	return nil
}

// RetainedLevel is a node in the topic tree of retained messages.
type RetainedLevel struct {
	Topic   string        // the topic name up to this level
	Topics  int           // number of retained messages at or below this topic
	Message *RetainedInfo // the message on this topic itself, or nil

	expired bool // the topic itself has a message that has expired, and will be removed
}

// Place returns the key by which the level sorts among its siblings. Pass it to Retained.Levels to continue a listing.
func (l *RetainedLevel) Place() string {
	if l.Message != nil || l.expired {
		return l.Topic
	}
	return l.Topic + "/"
}

// Levels returns up to limit children of a node in the topic tree, which includes $SYS. The argument above selects the
// node: it is a topic prefix that ends with "/", or empty for the top level. To get the next page, set after to the
// Place of the last level returned.
func (r Retained) Levels(above, after string, limit int) []RetainedLevel {
	found := r.Store.RetainedLevels(above, after, limit)
	if strings.HasPrefix(above, sysPrefix) {
		found = append(found, r.Sys.Levels(above, after, limit)...)
	} else if sys := r.level("$SYS"); above == "" && after < sysPrefix && sys.Below > 0 {
		found = append(found, route.Level[*packet.Publish]{Name: sys.Name, Below: sys.Below})
	}
	slices.SortStableFunc(found, func(x, y route.Level[*packet.Publish]) int { return strings.Compare(x.Place(), y.Place()) })
	found = found[:min(len(found), limit)]
	levels := make([]RetainedLevel, len(found))
	now := r.Now()
	for i, l := range found {
		levels[i] = r.describe(l, now)
	}
	return levels
}

func (r Retained) info(name string, m *packet.Publish, now uint32) RetainedInfo {
	left, _ := m.Left(now)
	return RetainedInfo{
		Topic: name, QoS: m.QoS(), Since: r.Wall(m.At), Expiry: time.Duration(left) * time.Second,
		Size: len(m.Payload()), Message: m.Message, imported: store.IsImported(m),
	}
}

// Level returns the node of the topic tree for the given topic.
func (r Retained) Level(topic string) RetainedLevel { return r.describe(r.level(topic), r.Now()) }

func (r Retained) level(topic string) route.Level[*packet.Publish] {
	l := r.Store.RetainedLevel(topic)
	if topic == "$SYS" || strings.HasPrefix(topic, sysPrefix) {
		sys := r.Sys.Level(topic)
		l.Below += sys.Below
		if sys.Has {
			l.Message = sys.Message
			l.Has = true
		}
	}
	return l
}

func (r Retained) describe(l route.Level[*packet.Publish], now uint32) RetainedLevel {
	x := RetainedLevel{Topic: l.Name, Topics: l.Below}
	if l.Has {
		if _, x.expired = l.Message.Left(now); x.expired {
			return x
		}
		x.Topics++
		x.Message = new(r.info(l.Name, l.Message, now))
	}
	return x
}
