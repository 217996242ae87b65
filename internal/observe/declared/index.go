package declared

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/payload/jinja"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/topic"
)

// These limit the work that one owner can ask for one message.
const (
	maxOnTopic       = 512 // values, and as many sources of availability
	maxTemplateBytes = 128 << 10
)

// Index is an immutable view of a Registry. Its zero value has no declarations.
type Index struct {
	Devices []*Device

	mayPublish func(current.Sender, string) bool
	fields     map[string]*Entity
	topics     map[string][]*Entity
	wildcards  *branch // nil if no topic has a +
	devices    map[*Declaration]*Device
	covers     map[*Entity]*Device // the only device of a source of availability, or nil if it has several
	incomplete map[string]bool     // by owner
}

// branch is a level of the topics with wildcards.
type branch struct {
	below    map[string]*branch
	entities []*Entity
}

func (b *branch) with(levels []string, e *Entity) *branch {
	if b == nil {
		b = &branch{below: map[string]*branch{}}
	}
	if len(levels) == 0 {
		b.entities = append(b.entities, e)
	} else {
		b.below[levels[0]] = b.below[levels[0]].with(levels[1:], e)
	}
	return b
}

func (b *branch) appendMatches(all []*Entity, name string, hasMore bool) []*Entity {
	switch {
	case b == nil:
		return all
	case !hasMore:
		return append(all, b.entities...)
	}
	level, rest, hasMore := topic.Cut(name)
	return b.below["+"].appendMatches(b.below[level].appendMatches(all, rest, hasMore), rest, hasMore)
}

// Index returns a view of the present declarations.
func (r *Registry) Index() *Index {
	x := &Index{mayPublish: r.o.MayPublish, fields: map[string]*Entity{}, topics: map[string][]*Entity{}, incomplete: r.crowdedOwners()}
	x.groupDevices(r.All())
	x.covers = map[*Entity]*Device{}
	loads := map[place]load{}
	for _, d := range r.detectorsFirst() {
		device := x.devices[d]
		for _, e := range d.Entities {
			if r.o.Ignores(e.Topic) || !x.add(e, loads) {
				continue
			}
			device.Entities = append(device.Entities, e)
			device.HasDetector = device.HasDetector || e.isDetector
			for _, source := range e.Availability {
				x.add(source, loads)
				if other, isKnown := x.covers[source]; !isKnown {
					x.covers[source] = device
				} else if other != device {
					x.covers[source] = nil
				}
			}
		}
	}
	return x
}

type place struct {
	owner *owner
	topic string
}

// load is the work that some entities ask for a message.
type load struct{ entities, bytes int }

func (l load) with(e *Entity) (_ load, fits bool) {
	l.entities++
	l.bytes += len(e.Template)
	for _, source := range e.Availability {
		if source.Topic == e.Topic {
			l.bytes += len(source.Template)
		}
	}
	return l, l.entities <= 2*maxOnTopic && l.bytes <= maxTemplateBytes
}

// add lists an entity, unless a newer declaration has it too, or its topic is full.
func (x *Index) add(e *Entity, loads map[place]load) (added bool) {
	if x.fields[e.Field] != nil {
		return false
	}
	at := place{e.owner, e.Topic}
	sum, fits := loads[at].with(e)
	if !fits {
		x.incomplete[e.owner.name] = true
		return false
	}
	loads[at] = sum
	x.fields[e.Field] = e
	if topic.HasWildcard(e.Topic) {
		x.wildcards = x.wildcards.with(strings.Split(e.Topic, "/"), e)
	} else {
		x.topics[e.Topic] = append(x.topics[e.Topic], e)
	}
	return true
}

// Entity returns the entity with a field, or nil.
func (x *Index) Entity(field string) *Entity { return x.fields[field] }

// DeviceOf returns the device of a field, or nil.
func (x *Index) DeviceOf(field string) *Device {
	if e := x.fields[field]; e != nil {
		return x.devices[e.declaration]
	}
	return nil
}

// IsShared reports whether a source of availability covers several devices, as the will of a gateway does.
func (x *Index) IsShared(source *Entity) bool { return x.covers[source] == nil }

// IsIncomplete reports whether a limit may have cost a sender some of its declarations.
func (x *Index) IsIncomplete(s current.Sender) bool { return x.incomplete[ownerOf(s)] }

// On returns all entities on a topic, whether they apply or not. The caller must not change the list.
func (x *Index) On(name string) []*Entity {
	return x.wildcards.appendMatches(slices.Clip(x.topics[name]), name, true)
}

// InterestIn sums up the entities on a topic.
func (x *Index) InterestIn(name string) (sum current.Interest) {
	for _, e := range x.On(name) {
		sum.Bytes += 16 + len(e.Template)
		sum.Detector = sum.Detector || e.isDetector
	}
	return sum
}

// PulseOf returns the Pulse of the entity with a field, or 0.
func (x *Index) PulseOf(field string) time.Duration {
	if e := x.fields[field]; e != nil {
		return e.Pulse()
	}
	return 0
}

// isOwnedBy reports whether the sender of a message has declared the entity.
func (e *Entity) isOwnedBy(s current.Sender) bool {
	own := e.owner.sender
	return own.User == s.User && (own.User != "" || (own.Client == s.Client && s.Client != ""))
}

// IsEntitled reports whether an entity applies to the messages of any sender.
func (x *Index) IsEntitled(e *Entity) bool {
	return e.owner.name == "" || x.mayPublish(e.owner.sender, e.Topic)
}

// applying returns the entities that interpret a sender's message. The sender's own declaration of a field wins.
func (x *Index) applying(name string, from current.Sender) []*Entity {
	all := x.On(name)
	if !slices.ContainsFunc(all, func(e *Entity) bool { return !e.isOwnedBy(from) }) {
		return all
	}
	ownPaths := map[string]bool{}
	trusted := map[*owner]bool{}
	for _, e := range all {
		if e.isOwnedBy(from) {
			ownPaths[e.path] = ownPaths[e.path] || !e.IsAvailability()
		} else if _, isAsked := trusted[e.owner]; !isAsked {
			trusted[e.owner] = e.owner.name == "" || x.mayPublish(e.owner.sender, name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(e *Entity) bool {
		isOutranked := ownPaths[e.path] && !e.IsAvailability()
		return !e.isOwnedBy(from) && (!trusted[e.owner] || isOutranked)
	})
}

// IsOutranked reports whether the sender of a declared value has since declared that field of its messages itself.
func (x *Index) IsOutranked(v *current.Value) bool {
	e := x.fields[v.Field]
	if e == nil || e.IsAvailability() || e.isOwnedBy(v.Sender) {
		return false
	}
	return slices.ContainsFunc(x.On(v.Topic), func(own *Entity) bool {
		return own.isOwnedBy(v.Sender) && own.path == e.path && !own.IsAvailability()
	})
}

// Read returns the declared values in a message. A value without a text has been withdrawn. wants may be nil.
func (x *Index) Read(m *current.Message, from current.Sender, wants func(field string) bool) (all []reading.Reading) {
	name := m.Topic
	entities := x.applying(name, from)
	if len(entities) == 0 || len(m.Payload) == 0 {
		return nil
	}
	in := &jinja.Input{Payload: m.Payload}
	filter := reading.FilterOf(name)
	loads := map[*owner]load{} // many filters may match one topic
	for _, e := range entities {
		sum, fits := loads[e.owner].with(e)
		loads[e.owner] = sum
		if !fits || m.Millis < e.Since || (wants != nil && !wants(e.Field)) || e.isMissingFrom(in) {
			continue
		}
		if r, isUpdate := e.read(in); isUpdate {
			r.Quantity = reading.Quantity{Filter: filter, Field: e.Field}
			r.Topic = name
			r.Path = e.path
			x.Describe(&r)
			all = append(all, r)
		}
	}
	return all
}

// isMissingFrom reports whether a message itself says that the value is not available. Some templates give 0 then.
// Other topics do not count here, because a value often comes before its device is called available.
func (e *Entity) isMissingFrom(in *jinja.Input) bool {
	return e.Mode != "any" && slices.ContainsFunc(e.Availability, func(source *Entity) bool {
		if source.Topic != e.Topic || source.Template == e.Template {
			return false
		}
		r, _ := source.read(in)
		return r.Text == Off && !r.Raw
	})
}

// Describe adds the names and the unit to a declared value.
func (x *Index) Describe(r *reading.Reading) {
	e := x.fields[r.Field]
	if e == nil || e.IsAvailability() {
		return
	}
	r.Title = e.Name
	r.Device = x.devices[e.declaration].Name
	if !r.Raw {
		r.Unit = e.Unit
	}
}

// PayloadField returns the field that a declared value on a topic would have without its declaration. It returns key,
// the entity's Field, if the template reads no single path, or if another value of the device reads the same one.
func (x *Index) PayloadField(key, name string) string {
	e := x.fields[key]
	if e == nil || !e.hasPath {
		return key
	}
	isShared := slices.ContainsFunc(x.On(name), func(other *Entity) bool {
		return other != e && other.hasPath && other.path == e.path && x.devices[other.declaration] == x.devices[e.declaration]
	})
	q, isValue := reading.QuantityOf(name, e.path)
	if isShared || !isValue {
		return key
	}
	return q.Field
}

// Replacing returns the entity that takes the place of an undeclared value, or nil. A guessed detector yields only to
// its own sender, and only if that says what else the value is.
func (x *Index) Replacing(r *reading.Reading, from current.Sender) *Entity {
	if len(x.fields) == 0 || reading.IsDeclared(r.Field) {
		return nil
	}
	for _, e := range x.applying(r.Topic, from) {
		if !e.hasPath || e.path != r.Path || e.IsAvailability() {
			continue
		}
		saysNothing := e.Component == "binary_sensor" && e.Class == ""
		if !r.IsDetector() || (e.isOwnedBy(from) && !saysNothing) {
			return e
		}
	}
	return nil
}

// ChangedSince returns the entities that are new or read their messages differently, by their fields.
func (x *Index) ChangedSince(before *Index) map[string]*Entity {
	changed := maps.Clone(x.fields)
	maps.DeleteFunc(changed, func(field string, e *Entity) bool {
		old := before.fields[field]
		return old != nil && old.Source == e.Source && old.Unit == e.Unit && old.owner.sender.User == e.owner.sender.User
	})
	return changed
}
