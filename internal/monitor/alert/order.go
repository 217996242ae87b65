package alert

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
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
)

func (m *Message) rank() rank {
	switch {
	case !m.over() && len(m.hazards()) > 0:
		return rankHazard
	case len(m.missedHazards) > 0:
		return rankMissedHazard
	case m.over():
		return rankEnded
	case m.Absence != nil && m.Absence.Behind > 0:
		return rankGateway
	case m.Severity != "critical":
		return rankWarning
	}
	return rankCritical
}

// hazards returns the matches that are alarms of detectors, newest first.
func (m *Message) hazards() []probe.Match {
	if m.Finding == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.Finding.Matches), func(x probe.Match) bool { return x.Hazard() == "" })
}

// indexOfValue returns the index of the match that is about the same value as x, on whichever topic, or -1.
func indexOfValue(all []probe.Match, x probe.Match) int {
	return slices.IndexFunc(all, x.IsSameValue)
}

// ranked returns the last message for each key, the most important first. Each inherits the hazards that only the
// messages before it would have announced.
func ranked[K comparable](ms []Message, key func(*Message) K) []Message {
	announced := map[K][]probe.Match{}
	for _, m := range slices.Backward(ms) {
		if m.over() && !m.Missed && m.knownHazards == nil {
			continue
		}
		k := key(&m)
		for _, x := range m.hazards() {
			i := indexOfValue(m.knownHazards, x)
			isKnown := i >= 0 && m.knownHazards[i].Since.Equal(x.Since)
			if !isKnown && indexOfValue(announced[k], x) < 0 {
				announced[k] = append(announced[k], x)
			}
		}
	}
	var byRank [rankEnded + 1][]Message
	for _, m := range lastOfEach(ms, key) {
		standing := m.hazards()
		m.missedHazards = slices.DeleteFunc(announced[key(&m)], func(x probe.Match) bool {
			return !m.over() && indexOfValue(standing, x) >= 0
		})
		byRank[m.rank()] = append(byRank[m.rank()], m)
	}
	return slices.Concat(byRank[:]...)
}
