package spell

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// File is the stored form of spells and their marks. Owner tells whose marks they are.
type File[Owner any] struct {
	Spells []storedSpell        `json:"all"`
	Marks  []storedMarks[Owner] `json:"marks"`

	index map[*Spell]int
}

type storedSpell struct {
	Probe string `json:"probe,omitempty"` // only while it is open
	*probe.Match
	Name   Name         `json:"name"`
	End    *probe.Match `json:"end,omitempty"`
	Places []string     `json:"places,omitempty"`
}

// storedMarks has indexes of spells.
type storedMarks[Owner any] struct {
	Owner   Owner `json:"owner"`
	Untold  []int `json:"untold,omitempty"`
	Told    []int `json:"told,omitempty"`
	Omitted int   `json:"omitted,omitempty"`
}

// NewFile returns a file with the open spells of each probe. It does not change with them.
func NewFile[Owner any](byProbe map[string]Open) *File[Owner] {
	n := 0
	for _, open := range byProbe {
		n += len(open)
	}
	f := &File[Owner]{Spells: make([]storedSpell, 0, n), index: make(map[*Spell]int, n)}
	for name, open := range byProbe {
		for _, s := range open {
			f.add(name, s)
		}
	}
	return f
}

func (f *File[Owner]) add(name string, s *Spell) {
	f.index[s] = len(f.Spells)
	f.Spells = append(f.Spells, storedSpell{name, s.match, s.name, s.end, s.places})
}

// AddMarks adds marks, unless they are not in use.
func (f *File[Owner]) AddMarks(owner Owner, k *Marks) {
	if !k.InUse() {
		return
	}
	stored := storedMarks[Owner]{Owner: owner, Omitted: k.Omitted}
	for s, isTold := range k.isTold {
		if _, known := f.index[s]; !known {
			f.add("", s)
		}
		if isTold {
			stored.Told = append(stored.Told, f.index[s])
		} else {
			stored.Untold = append(stored.Untold, f.index[s])
		}
	}
	f.Marks = append(f.Marks, stored)
}

// Restore returns the open spells of each probe, and passes the marks to the callback. It skips damaged entries.
func (f *File[Owner]) Restore(restore func(Owner, Marks)) (byProbe map[string]Open) {
	byProbe = map[string]Open{}
	all := map[int]*Spell{}
	for i, x := range f.Spells {
		if x.Match == nil {
			continue
		}
		all[i] = &Spell{x.Identity(), x.Name, x.Match, x.End, x.Places}
		if x.Probe == "" {
			continue
		}
		if byProbe[x.Probe] == nil {
			byProbe[x.Probe] = Open{}
		}
		byProbe[x.Probe][all[i].id] = all[i]
	}
	for _, stored := range f.Marks {
		k := Marks{isTold: map[*Spell]bool{}, Omitted: stored.Omitted}
		for i, index := range slices.Concat(stored.Untold, stored.Told) {
			if s := all[index]; s != nil {
				k.isTold[s] = i >= len(stored.Untold)
			}
		}
		restore(stored.Owner, k)
	}
	return byProbe
}
