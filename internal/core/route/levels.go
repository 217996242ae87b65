package route

import "strings"

// Level is one level of topic names, after those that are above it.
type Level[M any] struct {
	Name    string // the topic name up to this level
	Message M
	Has     bool // Name itself has the message
	Below   int  // number of longer names that begin with it
}

// Place returns the position of the level among its siblings, for Levels. A level without a message of its own has the
// position of the first name below it.
func (l *Level[M]) Place() string {
	if l.Has {
		return l.Name
	}
	return l.Name + "/"
}

// Levels returns up to limit levels below others. above ends with a separator, or is empty for the first level. The
// list begins behind the level whose Place is after, or at the start if that is empty. The time depends on the number
// of levels, but not on that of the names below them.
func (r *Retained[M]) Levels(above, after string, limit int) (all []Level[M]) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	from := above
	if after != "" {
		from = after + "\x00"
		if len(after) > len(above) && strings.HasSuffix(after, "/") {
			from = after[:len(after)-1] + next
		}
	}
	for len(all) < limit {
		it, _ := r.order.at(r.order.seek(from))
		if it == nil || !strings.HasPrefix(it.name, above) {
			break
		}
		level, _, longer := strings.Cut(it.name[len(above):], "/")
		x := Level[M]{Name: it.name[:len(above)+len(level)], Has: !longer}
		from = it.name + "\x00"
		if longer {
			from = x.Name + next
			if r.names[x.Name] != nil {
				continue // it is listed with its message
			}
		} else {
			x.Message = it.m
		}
		x.Below = r.order.between(x.Name+"/", x.Name+next)
		all = append(all, x)
	}
	return all
}

// Level describes one level.
func (r *Retained[M]) Level(name string) Level[M] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	x := Level[M]{Name: name, Below: r.order.between(name+"/", name+next)}
	if it := r.names[name]; it != nil {
		x.Message = it.m
		x.Has = true
	}
	return x
}

// next is the character after the separator: all names that begin with a/ are lower than a0.
const next = string('/' + 1)

// between returns the number of items from one name up to another.
func (s *sorted[M]) between(from, to string) int {
	a := s.seek(from)
	b := s.seek(to)
	n := b.item - a.item
	for i := a.chunk; i < b.chunk; i++ {
		n += len(s.chunks[i].items)
	}
	return n
}
