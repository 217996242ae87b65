package route

import "strings"

// Level is a node in the topic tree of retained messages.
type Level[M any] struct {
	Name    string // the topic name up to this level
	Message M
	Has     bool // the topic Name itself has a message
	Below   int  // number of names that begin with Name + "/"
}

// Place returns the key by which the level sorts among its siblings. Pass it to Levels to continue a listing. A level
// without a message of its own sorts with the names below it.
func (l *Level[M]) Place() string {
	if l.Has {
		return l.Name
	}
	return l.Name + "/"
}

// Levels returns up to limit children of a node in the topic tree. The parameter above selects the node: it is a topic
// prefix that ends with "/", or empty for the top level. The parameter after is empty for the first page, and otherwise
// the Place of the last level returned.
//
// Levels does not visit deeper topics, so its cost depends on the number of children.
func (r *Retained[M]) Levels(above, after string, limit int) (all []Level[M]) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	from := above
	if after != "" {
		from = after + "\x00"
		if len(after) > len(above) && strings.HasSuffix(after, "/") {
			from = after[:len(after)-1] + afterSlash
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
			from = x.Name + afterSlash
			if r.names[x.Name] != nil {
				continue // it is listed with its message
			}
		} else {
			x.Message = it.m
		}
		x.Below = r.order.between(x.Name+"/", x.Name+afterSlash)
		all = append(all, x)
	}
	return all
}

// Level returns the node of the topic tree with the given name.
func (r *Retained[M]) Level(name string) Level[M] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	x := Level[M]{Name: name, Below: r.order.between(name+"/", name+afterSlash)}
	if it := r.names[name]; it != nil {
		x.Message = it.m
		x.Has = true
	}
	return x
}

// afterSlash is the character that follows "/" in byte order. It gives an upper bound for a subtree: all names that
// begin with "a/" sort before "a0".
const afterSlash = string('/' + 1)

// between returns the number of items whose names are in the range [from, to).
func (s *sorted[M]) between(from, to string) int {
	a := s.seek(from)
	b := s.seek(to)
	n := b.item - a.item
	for i := a.chunk; i < b.chunk; i++ {
		n += len(s.chunks[i].items)
	}
	return n
}
