package probe

import (
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// A rule hears each message while it listens. This file decides what counts of the time before: the current values of
// its own broker, and the retained copies that any broker sends to a new subscription.

// Known is the newest value that a broker has of a quantity, apart from its retained messages.
type Known struct {
	reading.Reading
	At           time.Time
	MayBeOld     bool // the broker does not hear all messages of the topic
	OnlyRetained bool // it is older than the history, and later messages may have been forgotten
	Imported     bool // only another broker has received it, so its retained copy must raise no alert
}

// Values returns the known values that a rule covers. ready is false while the broker is still reading them.
type Values func(covers func(*reading.Reading) bool) (all []Known, ready bool)

const (
	// copiesWithin is how long after a subscription a retained message may be a copy.
	copiesWithin = time.Minute
	// maxStale limits the stale retained messages that a rule remembers.
	maxStale = 1000
)

// rulePast is the state of one connection of a rule. The lock of the table guards it.
type rulePast struct {
	began     time.Time
	isNew     bool // the rule had seen no value before
	seesFlags bool // see seesRetainFlags

	// Until catchUp has asked the broker, copies has the retained values that wait, and heard has the keys of the
	// values and the cleared topics that came live. Afterwards both are nil.
	copies map[string]reading.Reading
	heard  map[string]bool

	// retained has the retained value of each quantity, by its key.
	retained map[string]retainedValue
	// stale has the hashes of retained messages that a later value has contradicted. Their copies are no news.
	stale map[string]bool
}

type retainedValue struct {
	hash  string // of the message
	isBad bool
}

// seesRetainFlags reports whether the probe asks for the RETAIN flags of live messages [MQTT-3.3.1-13]. Without them, a
// rule cannot know which message a broker has retained, so it takes each copy for news.
func (p *Probe) seesRetainFlags(c *raw.Conn) bool {
	return p.IsRule() && p.Silent == 0 && c.Version == packet.V5
}

// beginPast prepares the table for a new connection.
func (p *Probe) beginPast(t *deviceTable, c *raw.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := rulePast{
		began: time.Now(), isNew: t.rule.Seen != p.scope, seesFlags: p.seesRetainFlags(c), retained: map[string]retainedValue{},
		stale: t.rule.past.stale,
	}
	if x.stale == nil {
		x.stale = map[string]bool{}
		for hash := range strings.FieldsSeq(t.rule.Stale) {
			x.stale[hash] = true
		}
	}
	if p.known != nil && p.device == nil { // the broker cannot read encrypted values
		x.copies = map[string]reading.Reading{}
		x.heard = map[string]bool{}
	}
	t.rule.past = x
}

// admit returns the values of a message that the rule must judge now.
func (x *rulePast) admit(
	values []reading.Reading, m *packet.Publish, at time.Time, judge func(*reading.Reading) verdict,
) []reading.Reading {
	age := at.Sub(x.began)
	return slices.DeleteFunc(values, func(v reading.Reading) bool {
		key := keyOf(v.Quantity)
		verdict := judge(&v)
		if verdict == noValue || (x.seesFlags && x.isStaleCopy(key, m, verdict == bad, age)) {
			return true
		}
		if x.heard == nil || len(x.heard)+len(x.copies) >= maxDevices {
			return false
		}
		isFirst := x.copies[key].Topic != v.Topic && !x.heard[key]
		if m.Retain() && isFirst && (age < retainedQuiet || !x.seesFlags) {
			x.copies[key] = v
			return true
		}
		x.heard[key] = true
		return false
	})
}

// isStaleCopy follows the retained message of a quantity. It reports whether m is a copy of a retained message that
// the rule has seen contradicted.
func (x *rulePast) isStaleCopy(key string, m *packet.Publish, isBad bool, age time.Duration) bool {
	if !m.Retain() {
		x.noteNewer(key, isBad)
		return false
	}
	before, isKnown := x.retained[key]
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // never fails
	_, _ = h.Write(m.Payload())
	now := retainedValue{strconv.FormatUint(h.Sum64(), 36), isBad}
	if isKnown || len(x.retained) < maxDevices {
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
func (x *rulePast) isStale(v *Known) bool {
	return v.OnlyRetained && x.stale[x.retained[keyOf(v.Quantity)].hash]
}

// noteNewer marks the retained message of a quantity as stale if a newer value contradicts it.
func (x *rulePast) noteNewer(key string, isBad bool) {
	if before, isKnown := x.retained[key]; isKnown && before.isBad != isBad && len(x.stale) < maxStale {
		x.stale[before.hash] = true
	}
}

func (x *rulePast) noteCleared(topic string) {
	if x.heard != nil && len(x.heard) < maxDevices {
		x.heard[topic] = true
	}
}

// rememberStale returns the hashes to store. It forgets those of messages that the broker no longer retains.
func (x *rulePast) rememberStale(now time.Time) string {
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
func (r *Run) catchUp(t *deviceTable, now time.Time) {
	t.mu.Lock()
	t.rule.Stale = t.rule.past.rememberStale(now)
	isDone := t.rule.past.heard == nil
	t.mu.Unlock()
	if isDone {
		return
	}
	filter := r.filter()
	known, ready := r.known(func(v *reading.Reading) bool { return isDevice(filter, v.Topic) && r.covers(v.Quantity, v.Path) })
	t.mu.Lock()
	defer t.mu.Unlock()
	x := &t.rule.past
	if !ready || x.heard == nil {
		return
	}
	for _, v := range known {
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
		case t.hasHeard(&v):
			delete(x.copies, key)
		default:
			x.copies[key] = v.Reading
		}
	}
	for key, v := range x.copies {
		if !x.heard[key] && !x.heard[v.Topic] {
			r.noteValue(t, &v, now, true)
		}
	}
	x.copies = nil
	x.heard = nil
	t.rule.Stale = x.rememberStale(now)
}

// hasHeard reports whether the rule has heard a known value, or a newer one. mu is held.
func (t *deviceTable) hasHeard(v *Known) bool {
	d := t.all[keyOf(v.Quantity)]
	return d != nil && v.At.UnixMilli() <= max(d.Heard, d.Value.GoodAt)
}
