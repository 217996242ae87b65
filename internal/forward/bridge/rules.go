package bridge

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// filters returns the rule's filters for the sending side and the receiving side of direction d.
func (r *Rule) filters(d Direction) (from, to string) {
	if d == Out {
		return r.Local, r.Remote
	}
	return r.Remote, r.Local
}

// route returns the first rule that matches a topic, and the topic on the other side. The rule is nil if none matches.
func route(rules []Rule, d Direction, name string) (*Rule, string) {
	for i := range rules {
		from, to := rules[i].filters(d)
		if !topic.Match(from, name) {
			continue
		}
		if from == to {
			return &rules[i], name
		}
		if other := rename(from, to, name); other != "" && topic.Match(to, other) { // a wildcard never becomes a leading $
			return &rules[i], other
		}
	}
	return nil, ""
}

// rename translates the topic name from one filter to another. The levels that match the wildcards in the first filter
// replace the wildcards in the second.
func rename(from, to, name string) string {
	var room [8]string
	parts := room[:0]
	more := true
	for level := range topic.Levels(from) {
		if level == "#" {
			break
		}
		var part string
		part, name, more = topic.Cut(name)
		if level == "+" {
			parts = append(parts, part)
		}
	}
	b := make([]byte, 0, 128)
	for level := range topic.Levels(to) {
		switch {
		case level == "+":
			level = parts[0]
			parts = parts[1:]
		case level == "#" && !more: // it matches its parent
			continue
		case level == "#":
			level = name
		}
		b = append(append(b, '/'), level...)
	}
	return string(b[min(len(b), 1):])
}

func wildcards(filter string) string {
	return strings.Map(func(r rune) rune {
		if r == '+' || r == '#' {
			return r
		}
		return -1
	}, filter)
}

func matchesAny(filters []string, name string) bool {
	return slices.ContainsFunc(filters, func(f string) bool { return topic.Match(f, name) })
}

// subscriptions returns the subscriptions that the incoming rules need at the far end. It omits a filter that another
// filter covers. usual is the QoS for rules that specify none.
func subscriptions(rules []Rule, usual packet.QoS) (all []packet.Subscription) {
	for _, r := range rules {
		s := packet.Subscription{Filter: r.Remote, Options: packet.SubOptions(valueOr(r.QoS, usual))}
		if slices.ContainsFunc(all, func(old packet.Subscription) bool { return topic.Covers(old.Filter, s.Filter) }) {
			continue // the earlier rule wins
		}
		all = slices.DeleteFunc(all, func(old packet.Subscription) bool {
			covers := topic.Covers(s.Filter, old.Filter)
			if covers {
				s.Options = max(s.Options, old.Options)
			}
			return covers
		})
		all = append(all, s)
	}
	return all
}

// partlyOverlapping returns two filters that can match the same topic, or two empty strings if there are none.
func partlyOverlapping(all []packet.Subscription) (a, b string) {
	for i, x := range all {
		for _, y := range all[:i] {
			if topic.Overlap(x.Filter, y.Filter) {
				return y.Filter, x.Filter
			}
		}
	}
	return "", ""
}
