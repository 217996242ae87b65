package removed

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A removal deletes the sessions and discovery messages from which its plan was made. So it first records the plan, and
// a second attempt adds that to whatever it still finds.

// Plan lists what a removal is about to delete. It is stored, so the names in JSON must stay.
type Plan struct {
	Device       string   `json:"device"` // its id
	Names        []string `json:"names"`
	Topics       []string `json:"topics,omitempty"`
	Discovery    []string `json:"discovery,omitempty"`
	OwnDiscovery []string `json:"own_discovery,omitempty"` // see TopicOfOwner
	Lasting      bool     `json:"lasting,omitempty"`       // for the final Record
}

// Unfinished is a removal that has only begun.
type Unfinished struct {
	Plan
	Key     string // of its record
	At      int64  // in Unix milliseconds
	Clients []string
}

// Unfinished returns the latest unfinished removal of the device with this id or name, or nil.
func (l *List) Unfinished(device string) (latest *Unfinished) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, r := range l.records {
		x := r.unfinished
		if x != nil && (x.Device == device || slices.Contains(x.Names, device)) && (latest == nil || x.At > latest.At) {
			latest = x
		}
	}
	return latest
}

// Remaining returns x without what may belong to another device by now: the topics that got a retained message after
// the attempt, and the clients that have connected since. The attempt has lasted at most the given time.
func (x *Unfinished) Remaining(b *broker.Broker, lasted time.Duration) Unfinished {
	hasChanged := func(name string) bool {
		m := b.RetainedLevel(name).Message
		return m != nil && m.Since.After(time.UnixMilli(x.At).Add(lasted))
	}
	rest := *x
	rest.Topics = slices.DeleteFunc(slices.Clone(x.Topics), hasChanged)
	rest.Discovery = slices.DeleteFunc(slices.Clone(x.Discovery), hasChanged)
	rest.Clients = slices.DeleteFunc(slices.Clone(x.Clients), func(id string) bool {
		_, exists := b.Session(id)
		return exists || hasChanged(store.PresenceTopic(id))
	})
	return rest
}
