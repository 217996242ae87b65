package feed

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// forgottenAfter is the silence after which release 68741329 removes a declared device that is no detector.
const forgottenAfter = 37 * day

// recoverForgotten brings back such devices from the declarations that were retained before a time. It does so once
// for each file of that release.
func (d *declarations) recoverForgotten(before time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.period.Lasting {
		return
	}
	d.period.Lasting = true
	d.saved = math.MaxUint64 // no revision
	known := map[string]bool{}
	for _, x := range d.registry.All() {
		known[x.Topic] = true
	}
	_ = d.feed.o.Broker.Retained(declared.Prefix+"#", "", func(x broker.RetainedInfo) bool { // the filter is valid
		if !known[x.Topic] && declared.IsTopic(x.Topic) && d.feed.Keeps(x.Topic) && x.Since.Before(before) {
			m := current.Message{Topic: x.Topic, Payload: x.Message().Payload, Millis: x.Since.UnixMilli(), Source: current.Retained}
			_ = d.registry.Put(&m, current.Sender{}) // an invalid one was reported when it came
		}
		return true
	})
	d.registry.Remove(func(x *declared.Declaration) bool {
		wasRemovedOnPurpose := x.HasDetector() || slices.ContainsFunc(x.Entities, d.namesRemovedUser)
		return !known[x.Topic] && wasRemovedOnPurpose
	})
	background.Wake(d.arrived)
}

// namesRemovedUser reports whether a level of an entity's topic is the name of a removed user.
func (d *declarations) namesRemovedUser(e *declared.Entity) bool {
	return slices.ContainsFunc(strings.Split(e.Topic, "/"), d.feed.WasUserRemoved)
}
