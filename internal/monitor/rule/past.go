package rule

import (
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// A rule hears each message while it listens. This file decides what counts of the time before: the current values of
// its own broker, and the retained copies that any broker sends to a new subscription.

// Known is the newest value that a broker has of a quantity.
type Known struct {
	reading.Reading
	At           time.Time
	MayBeOld     bool // the broker does not hear all messages of the topic
	OnlyRetained bool // it is older than the history, and later messages may have been forgotten
	IsCopy       bool // it comes from a retained message, which a rule gets by subscribing
	Imported     bool // only another broker has received it, so its retained copy must raise no alert
}

// Values returns the known values that a rule covers. ready is false while the broker is still reading them.
type Values func(covers func(*reading.Reading) bool) (all []Known, ready bool)

// Early returns the messages that a broker has accepted since its start, oldest first. It does so once for each probe,
// and only shortly after the start.
type Early func(probe string) []*packet.Message

const (
	// copiesWithin is how long after a subscription a retained message may be a copy.
	copiesWithin = time.Minute
	// maxStale limits the stale retained messages that a rule remembers.
	maxStale = 1000
)

// past is the state of one connection of a rule. The lock of the table guards it.
type past struct {
	began     time.Time
	isNew     bool // the rule had seen no value before
	seesFlags bool // see wantsRetainFlags

	// Until catchUp has asked the broker, copies has the retained values that wait, and heard has the keys of the
	// values and the cleared topics that came live. Afterwards both are nil.
	copies map[string]reading.Reading
	heard  map[string]bool

	// retained has the retained value of each quantity, by its key.
	retained map[string]retainedValue
	// stale has the hashes of retained messages that a later value has contradicted. Their copies are no news.
	stale map[string]bool
	// superseded has the topics whose last early message was not retained, so that a retained copy is older.
	superseded map[string]bool
}

type retainedValue struct {
	hash  string // of the message
	isBad bool
}

// wantsRetainFlags reports whether the rule asks for the RETAIN flags of live messages, which needs MQTT 5.0. Without
// them, it cannot know which message a broker has retained, so it takes each copy for news.
func (r *Rule) wantsRetainFlags() bool { return r.Silent == 0 }

// beginPast prepares the table for a new connection.
func (r *Rule) beginPast(c *raw.Conn) {
	r.Lock()
	defer r.Unlock()
	x := past{
		began: time.Now(), isNew: r.Facts.Seen != r.scope, seesFlags: r.wantsRetainFlags() && c.Version == packet.V5,
		retained: map[string]retainedValue{}, stale: r.past.stale,
	}
	if x.stale == nil {
		x.stale = map[string]bool{}
		for hash := range strings.FieldsSeq(r.Facts.Stale) {
			x.stale[hash] = true
		}
	}
	if r.Values != nil && !r.probe.Encrypts() { // the broker cannot read encrypted values
		x.copies = map[string]reading.Reading{}
		x.heard = map[string]bool{}
	}
	r.past = x
}

// hearEarly judges the messages that came before the first subscription. Some may come again, which does no harm.
func (r *run) hearEarly() {
	if r.Early == nil {
		return
	}
	all := r.Early(r.Name)
	filter := r.filter()
	superseded := map[string]bool{}
	r.Lock()
	defer r.Unlock()
	for _, m := range all {
		if !track.IsDevice(filter, m.Topic) {
			continue
		}
		superseded[m.Topic] = !m.Retain
		live := *m
		live.Retain = false // it is no copy
		p, err := packet.NewPublish(&live, 0)
		if err == nil {
			p, err = r.probe.Decrypt(p)
		}
		if err == nil {
			r.hearValues("", time.Now(), p)
		}
	}
	r.past.superseded = superseded
}

// isOutdatedCopy reports whether m is the copy of a retained message that is older than an early one.
func (x *past) isOutdatedCopy(m *packet.Publish, at time.Time) bool {
	if !x.superseded[string(m.Topic())] {
		return false
	}
	delete(x.superseded, string(m.Topic()))
	return m.Retain() && at.Sub(x.began) < track.RetainedQuiet
}

// admit returns the values of a message that the rule must judge now.
func (x *past) admit(
	values []reading.Reading, m *packet.Publish, at time.Time, judge func(*reading.Reading) verdict,
) []reading.Reading {
	age := at.Sub(x.began)
	return slices.DeleteFunc(values, func(v reading.Reading) bool {
		key := keyOf(v.Quantity)
		verdict := judge(&v)
		if verdict == noValue || (x.seesFlags && x.isStaleCopy(key, m, verdict == bad, age)) {
			return true
		}
		if x.heard == nil || len(x.heard)+len(x.copies) >= track.MaxDevices {
			return false
		}
		isFirst := x.copies[key].Topic != v.Topic && !x.heard[key]
		if m.Retain() && isFirst && (age < track.RetainedQuiet || !x.seesFlags) {
			x.copies[key] = v
			return true
		}
		x.heard[key] = true
		return false
	})
}

// isStaleCopy follows the retained message of a quantity. It reports whether m is a copy of a retained message that
// the rule has seen contradicted.
func (x *past) isStaleCopy(key string, m *packet.Publish, isBad bool, age time.Duration) bool {
	if !m.Retain() {
		x.noteNewer(key, isBad)
		return false
	}
	before, isKnown := x.retained[key]
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // never fails
	_, _ = h.Write(m.Payload())
	now := retainedValue{strconv.FormatUint(h.Sum64(), 36), isBad}
	if isKnown || len(x.retained) < track.MaxDevices {
		x.retained[key] = now
	}
	if !isKnown && age < copiesWithin {
		return x.stale[now.hash]
	}
	delete(x.stale, before.hash)
	delete(x.stale, now.hash)
	return false
}

// isStale reports whether a known value comes from a retained message that the rule has seen contradicted.
func (x *past) isStale(v *Known) bool {
	return v.OnlyRetained && x.stale[x.retained[keyOf(v.Quantity)].hash]
}

// noteNewer marks the retained message of a quantity as stale if a newer value contradicts it.
func (x *past) noteNewer(key string, isBad bool) {
	if before, isKnown := x.retained[key]; isKnown && before.isBad != isBad && len(x.stale) < maxStale {
		x.stale[before.hash] = true
	}
}

func (x *past) noteCleared(topic string) {
	if x.heard != nil && len(x.heard) < track.MaxDevices {
		x.heard[topic] = true
	}
}

// rememberStale returns the hashes to store. It forgets those of messages that the broker no longer retains.
func (x *past) rememberStale(now time.Time) string {
	if len(x.stale) > 0 && now.Sub(x.began) >= copiesWithin {
		kept := map[string]bool{}
		for _, v := range x.retained {
			if x.stale[v.hash] {
				kept[v.hash] = true
			}
		}
		x.stale = kept
	}
	return strings.Join(slices.Sorted(maps.Keys(x.stale)), " ")
}

// catchUp judges the values from before the connection, once the broker knows them. Its own value of a quantity beats
// a retained copy, and a live message beats both.
func (r *run) catchUp(now time.Time) {
	r.Lock()
	r.Facts.Stale = r.past.rememberStale(now)
	isDone := r.past.heard == nil
	r.Unlock()
	if isDone {
		return
	}
	filter := r.filter()
	known, ready := r.Values(func(v *reading.Reading) bool { return track.IsDevice(filter, v.Topic) && r.covers(v.Quantity, v.Path) })
	r.Lock()
	defer r.Unlock()
	x := &r.past
	if !ready || x.heard == nil {
		return
	}
	for _, v := range slices.DeleteFunc(known, func(v Known) bool { return v.IsCopy }) {
		key := keyOf(v.Quantity)
		if verdict := r.judgeOwn(&v.Reading, ""); verdict >= good && !v.MayBeOld && !v.Imported && !x.heard[key] {
			x.noteNewer(key, verdict == bad)
		}
		switch {
		case v.Imported:
			if r.judgeOwn(&v.Reading, "") == bad {
				delete(x.copies, key)
			}
		case v.MayBeOld && !x.isNew, r.distrusts(&v.Reading):
		case r.hasHeard(&v):
			delete(x.copies, key)
		default:
			x.copies[key] = v.Reading
		}
	}
	for key, v := range x.copies {
		if !x.heard[key] && !x.heard[v.Topic] {
			r.noteValue(&v, now, true)
		}
	}
	x.copies = nil
	x.heard = nil
	r.Facts.Stale = x.rememberStale(now)
}

// hasHeard reports whether the rule has heard a known value, or a newer one. The table is locked.
func (r *Rule) hasHeard(v *Known) bool {
	d := r.All[keyOf(v.Quantity)]
	return d != nil && v.At.UnixMilli() <= max(d.Heard, d.GoodAt)
}
