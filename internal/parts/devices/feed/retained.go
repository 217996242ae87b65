package feed

import (
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// From manyRetained messages on, the pause after a scan is scanPauseFactor times its duration, up to maxScanPause.
const (
	manyRetained    = 2000
	scanPauseFactor = 50
	maxScanPause    = 30 * time.Second
)

// retainedScan is the state of Feed.ReadRetained.
type retainedScan struct {
	mu   sync.Mutex // held during a scan
	last time.Time  // when the last scan began
	next time.Time  // the earliest time for the next one
}

// restart lets the next scan read all retained messages.
func (s *retainedScan) restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = time.Time{}
	s.next = time.Time{}
}

// untilNext returns how long it takes until another scan may begin.
func (s *retainedScan) untilNext() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Until(s.next)
}

// ReadRetained brings the table up to date with the retained messages. Requests call it, so a broker without a history
// pays nothing for a message.
func (f *Feed) ReadRetained() {
	s := &f.retained
	s.mu.Lock()
	defer s.mu.Unlock()
	c := f.settings()
	began := time.Now()
	historyHasAll := slices.Contains(c.Topics, "#") && !s.last.IsZero()
	if !f.filled.Load() || historyHasAll || began.Before(s.next) {
		return
	}
	senders := sync.OnceValue(f.retainedSenders)
	from := clock.Earlier(s.last, began.Round(0)).Add(-2 * time.Second) // their times are rounded down
	count := 0
	_ = f.o.Broker.Retained("#", "", func(x broker.RetainedInfo) bool { // the filter is valid
		count++
		isDeclaration := declared.IsTopic(x.Topic)
		if x.Since.Before(from) || !(isDeclaration || current.HasValues(x.Topic, x.Size)) {
			return true
		}
		m := x.Message()
		found := current.Message{Topic: x.Topic, Payload: m.Payload, Millis: x.Since.UnixMilli()}
		found.Client = ownclient.WithoutAPI(senders()[x.Topic])
		found.Source = sourceOf(&x)
		switch {
		case recorder.Hides(m, found.Client, c.Except):
		case isDeclaration:
			f.declarations.hearRetained(found)
		default:
			f.AddRetained(found)
		}
		return true
	})
	f.Remove(func(v *current.Value) bool { return v.Source.IsRetained() && f.retainedAt(v.Topic) == nil })
	f.declarations.remove(func(d *declared.Declaration) bool { return !f.Keeps(d.Topic) && f.retainedAt(d.Topic) == nil })
	s.last = began
	if count >= manyRetained {
		s.next = time.Now().Add(min(scanPauseFactor*time.Since(began), maxScanPause))
	}
}

func sourceOf(m *broker.RetainedInfo) current.Source {
	if snapshot.IsImported(m) {
		return current.Imported
	}
	return current.Retained
}

// isStillImported asks the broker itself, because the last scan may be old.
func (f *Feed) isStillImported(topic string) bool {
	m := f.retainedAt(topic)
	return m != nil && snapshot.IsImported(m)
}

// retainedSenders returns the clients that have recently published retained messages, by topic.
func (f *Feed) retainedSenders() map[string]string {
	return f.recentSenders(func(x *broker.Activity) bool { return x.Retain })
}

// UnrecordedSenders returns the clients that have recently published on topics that no history keeps, by topic.
func (f *Feed) UnrecordedSenders() map[string]string {
	return f.recentSenders(func(x *broker.Activity) bool { return !f.Keeps(x.Topic) })
}

// recentSenders returns the last publishers of the recent messages that pass a test, by topic.
func (f *Feed) recentSenders(test func(*broker.Activity) bool) map[string]string {
	all := map[string]string{}
	for _, x := range f.o.Broker.RecentActivity().Activities { // the oldest first
		if x.Kind == broker.MessagePublished && x.ClientID != "" && test(&x) {
			all[x.Topic] = x.ClientID
		}
	}
	return all
}

func (f *Feed) retainedAt(topic string) *broker.RetainedInfo {
	return f.o.Broker.RetainedLevel(topic).Message
}
