package standby

import (
	"crypto/rand"
	"math"
	"slices"
	"time"
)

// The score of a history measures the time that it covers. A round with a majority earns more points, so that the
// larger side of a partition wins. An increasing term number, as in Raft, would let a stale node beat a long history.
const (
	withMajority    = 4
	withoutMajority = 1

	crashLoss     = 3 * withMajority  // the score that a crash may lose
	maxLag        = 30 * withMajority // of a current copy
	shortDivision = 3600 * withoutMajority
)

const (
	format   = 1 // of the stamp and the journal
	maxTurns = 32
)

// stamp records the lineage and the score of a history. It is immutable.
type stamp struct {
	Format int
	Turns  []turn // the latest is last; none: there is no history
}

// turn is a period in which one node has written the history.
type turn struct {
	ID    string
	Score int64 // of the history at its end
}

// current reports whether a history with a score is close to the best one.
func current(score, best int64) bool { return score > 0 && score >= best-maxLag }

// newStamp returns the stamp of a history that no other node has.
func newStamp(covered time.Duration) *stamp {
	return &stamp{format, []turn{{rand.Text(), int64(covered/round) * withMajority}}}
}

func (s stamp) score() int64 {
	if len(s.Turns) == 0 {
		return 0
	}
	return s.Turns[len(s.Turns)-1].Score
}

func (s stamp) nextTurn() *stamp {
	s.Turns = slices.Concat(s.Turns[max(0, len(s.Turns)-maxTurns+1):], []turn{{rand.Text(), s.score()}})
	return &s
}

func (s stamp) plus(points int64) *stamp {
	s.Turns = slices.Clone(s.Turns)
	s.Turns[len(s.Turns)-1].Score += points
	return &s
}

// lacks returns how many points the history other has gained since it diverged from s. It returns math.MaxInt64 if the
// two have no turn in common.
func (s stamp) lacks(other *stamp) int64 {
	for _, t := range slices.Backward(other.Turns) {
		if i := slices.IndexFunc(s.Turns, func(own turn) bool { return own.ID == t.ID }); i >= 0 {
			return other.score() - min(t.Score, s.Turns[i].Score)
		}
	}
	return math.MaxInt64
}
