package bridge

import (
	"encoding/base64"
	"encoding/json"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// After an edit, a bridge copies the retained messages of the topics that the edit adds or renames. To know these
// topics, it keeps a note for each direction with the mapping under which it last copied. A bridge without such a note
// is new or comes from an earlier release, and copies only for new filters.

// mapping holds the settings that decide which retained messages a bridge copies in one direction, and how their topics
// are renamed.
type mapping struct {
	Filters [][2]string `json:"filters"` // the local and the remote filter of each rule
	Except  []string    `json:"except,omitempty"`
	Retain  bool        `json:"retain"`

	direction Direction
	rules     []Rule
}

func mappingNote(d Direction) string {
	if d == Out {
		return "mapping/out/"
	}
	return "mapping/in/"
}

// mapping returns the mapping of the present settings.
func (l *Link) mapping(d Direction) *mapping {
	m := &mapping{Except: l.Except, Retain: l.Retain || d == In, direction: d, rules: l.rules[d]}
	for _, r := range m.rules {
		m.Filters = append(m.Filters, [2]string{r.Local, r.Remote})
	}
	return m
}

// note encodes the mapping as a note. It uses base64 because a note must not contain wildcards.
func (m *mapping) note() string {
	text, _ := json.Marshal(m) // it has only texts
	return mappingNote(m.direction) + base64.RawURLEncoding.EncodeToString(text)
}

// mappingBeforeEdit returns the mapping that is stored in the notes. It returns nil if none is stored, or if it equals
// the current mapping.
func (l *Link) mappingBeforeEdit(d Direction, notes []string) *mapping {
	if slices.Contains(notes, l.mapping(d).note()) {
		return nil
	}
	m := &mapping{direction: d}
	text, err := base64.RawURLEncoding.DecodeString(noted(notes, mappingNote(d)))
	if err != nil || json.Unmarshal(text, m) != nil {
		return nil
	}
	for _, pair := range m.Filters {
		m.rules = append(m.rules, Rule{Local: pair[0], Remote: pair[1]})
	}
	return m
}

// target returns the topic that a retained message gets at the receiving broker, given its topic at the sending broker.
// It returns "" if the bridge would not forward the message as retained.
func (m *mapping) target(name string) string {
	_, other := route(m.rules, m.direction, name)
	local := name
	if m.direction == In {
		local = other
	}
	if !m.Retain || other == "" || matchesAny(m.Except, local) {
		return ""
	}
	return other
}

// adapt finds the retained messages to send after the bridge's settings were edited: messages that are newly forwarded,
// or forwarded under a new topic. It considers only filters that existed before the edit, because subscribing to a new
// filter already queues that filter's retained messages. It implements forward.Spec.Adapt.
func (l *Link) adapt(notes []string) (updated, topics []string) {
	now := l.mapping(Out)
	updated = append(without(notes, mappingNote(Out)), now.note())
	before := l.mappingBeforeEdit(Out, notes)
	if before == nil {
		return updated, nil
	}
	for _, r := range before.rules {
		_ = l.Broker.Retained(r.Local, "", func(info broker.RetainedInfo) bool { // the filter is valid
			target := now.target(info.Topic)
			if target != "" && target != before.target(info.Topic) {
				topics = append(topics, info.Topic)
			}
			return true
		})
	}
	return updated, topics
}

// mayAddOrRename reports whether an edit may have added or renamed incoming topics that match a remote filter.
func (m *mapping) mayAddOrRename(before *mapping, filter string) bool {
	unrelated := func(pair [2]string) bool { return !topic.Overlap(pair[1], filter) }
	related := slices.DeleteFunc(slices.Clone(m.Filters), unrelated)
	if !slices.Equal(related, slices.DeleteFunc(slices.Clone(before.Filters), unrelated)) {
		return true
	}
	for _, except := range before.Except {
		concerns := func(pair [2]string) bool { return topic.Overlap(pair[0], except) }
		if !slices.Contains(m.Except, except) && slices.ContainsFunc(related, concerns) {
			return true
		}
	}
	return false
}

// recopy tracks the retained messages that the far end sends again after an edit. The far end sends them for whole
// filters, so they include topics that the edit has not changed.
type recopy struct {
	*retainedBurst
	before *mapping
}

// isNeedlessCopy reports whether to skip a retained message from the far end. local is its topic in the local broker.
// isFetched says that m seems to be the copy that a catch-up has asked for.
func (f *flow) isNeedlessCopy(m *forward.Message, local string, isFetched bool) bool {
	l := f.link
	contested := l.conflicts.isFirst(m.Topic)
	recopied := l.recopy.isFirst(m.Topic)
	if isFetched {
		return l.isNeedlessCatchUp(m, local)
	}
	if recopied && l.recopy.before.target(m.Topic) == local {
		// A retained copy looks like a message that was queued at the far end, so skip it only if the payload is the
		// same.
		return l.retainsPayload(local, m.Payload)
	}
	return contested && f.keepsLocal(m, local)
}
