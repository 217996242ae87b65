package alert

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
)

// rank orders the parts of a notification, so that a limit on its length removes the least important ones.
type rank int

const (
	rankHazard       rank = iota
	rankMissedHazard      // it ended before the receiver was notified
	rankGateway
	rankCritical
	rankWarning
	rankEnded
	rankRecovering // the receiver knows of it, and the value is good again
)

func (m *Message) rank() rank {
	switch {
	case !m.over() && len(m.hazards()) > 0:
		return rankHazard
	case len(m.ended) > 0 && m.ended[0].IsMissedHazard(): // those come first
		return rankMissedHazard
	case m.over(), m.isRecovering():
		return rankEnded
	case m.Absence != nil && m.Absence.Behind > 0:
		return rankGateway
	case m.Severity != "critical":
		return rankWarning
	}
	return rankCritical
}

// hazards returns the matches that are alarms of detectors, newest first. It omits those that are recovering.
func (m *Message) hazards() []probe.Match {
	if m.Finding == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.Finding.Matches), func(x probe.Match) bool { return x.Hazard() == "" || m.recovers(x) })
}

// isRecovering reports whether all open spells of the message are recovering.
func (m *Message) isRecovering() bool {
	return len(m.open) > 0 && m.Unlisted == 0 && !slices.ContainsFunc(m.open, func(v spell.View) bool { return !v.IsRecovering() })
}

// recovers reports whether a match of the message belongs to a spell that is recovering.
func (m *Message) recovers(x probe.Match) bool {
	if x.Evidence.GoodAt.IsZero() {
		return false
	}
	id := x.Identity()
	return slices.ContainsFunc(m.open, func(v spell.View) bool { return v.ID() == id && v.IsRecovering() })
}

// ranked returns the last message for each key, the most important first.
func ranked[K comparable](ms []Message, key func(*Message) K) []Message {
	var byRank [rankEnded + 1][]Message
	for _, m := range lastOfEach(ms, key) {
		byRank[m.rank()] = append(byRank[m.rank()], m)
	}
	return slices.Concat(byRank[:]...)
}
