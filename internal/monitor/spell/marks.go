package spell

import (
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Marks has the announced spells of an alert whose end a receiver does not know yet. A spell that begins and ends while
// its alert is muted is never announced. The zero value is for an alert that has not been about devices.
type Marks struct {
	isTold map[*Spell]bool // whether the receiver knows the start
	// Omitted counts the spells beyond maxMissed.
	Omitted int
}

// maxMissed limits the spells that have begun and ended since a receiver was last reached.
const maxMissed = 20_000

// InUse reports whether spells have ever been added.
func (k *Marks) InUse() bool { return k.isTold != nil }

// Add marks the spells that have no mark yet.
func (k *Marks) Add(open Open, isTold bool) {
	if k.isTold == nil {
		k.isTold = map[*Spell]bool{}
	}
	for _, s := range open {
		if _, known := k.isTold[s]; !known {
			k.isTold[s] = isTold
		}
	}
	k.limit()
}

// limit only counts the oldest spells beyond maxMissed, hazards aside.
func (k *Marks) limit() {
	var missed []*Spell
	for s, isTold := range k.isTold {
		if s.end != nil && !isTold && s.name.Hazard == "" {
			missed = append(missed, s)
		}
	}
	if len(missed) <= maxMissed {
		return
	}
	slices.SortFunc(missed, func(a, b *Spell) int { return b.end.Until.Compare(a.end.Until) })
	for _, s := range missed[maxMissed:] {
		delete(k.isTold, s)
		k.Omitted++
	}
}

// Inherit takes the ended spells from the marks of an earlier alert, and empties those.
func (k *Marks) Inherit(earlier *Marks) {
	maps.DeleteFunc(earlier.isTold, func(s *Spell, _ bool) bool { return s.end == nil })
	if len(earlier.isTold) == 0 {
		return
	}
	if k.isTold == nil {
		k.isTold = map[*Spell]bool{}
	}
	maps.Copy(k.isTold, earlier.isTold)
	k.Omitted += earlier.Omitted
	*earlier = Marks{}
	k.limit()
}

// Withdraw removes the marks of the spells that the receiver has not been told of.
func (k *Marks) Withdraw() {
	maps.DeleteFunc(k.isTold, func(_ *Spell, isTold bool) bool { return !isTold })
}

// Differ reports whether the marked spells are not exactly the open ones.
func (k *Marks) Differ(open Open) bool {
	for s := range k.isTold {
		if s.end != nil {
			return true
		}
	}
	return len(k.isTold) != len(open)
}

// Cover reports whether all open spells are marked.
func (k *Marks) Cover(open Open) bool {
	for _, s := range open {
		if _, isMarked := k.isTold[s]; !isMarked {
			return false
		}
	}
	return true
}

// Knows reports whether the receiver knows the start of a spell, which may be nil.
func (k *Marks) Knows(s *Spell) bool { return k.isTold[s] }

// Views returns the marked spells. If a reason is given, the alert is over, and the open ones end with it.
func (k *Marks) Views(why probe.Reason, at time.Time) Views {
	all := make(Views, 0, len(k.isTold))
	for s, isTold := range k.isTold {
		v := s.view()
		v.IsTold = isTold
		v.marks = k.isTold
		if v.End == nil && why != "" {
			v.End = new(s.match.Ending(why, "", at))
		}
		all = append(all, v)
	}
	return all
}
