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
	case len(m.ended) > 0 && m.ended[0].IsMissedHazard(): // those come first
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

// ranked returns the last message for each key, the most important first.
func ranked[K comparable](ms []Message, key func(*Message) K) []Message {
	var byRank [rankEnded + 1][]Message
	for _, m := range lastOfEach(ms, key) {
		byRank[m.rank()] = append(byRank[m.rank()], m)
	}
	return slices.Concat(byRank[:]...)
}
