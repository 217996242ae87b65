package topic

import "iter"

// Tree is a map with topic filters or topic names as keys. In a tree of filters, Matching finds the filters that match
// a name. In a tree of names, Within finds the names that match a filter. Do not mix the two in one tree. Filters must
// not start with $share/NAME/; keys are not validated.
//
// The zero value is an empty tree. A Tree is not safe for concurrent use, and must not be changed while one of its
// iterators is running.
type Tree[V any] struct {
	root branch[V]
	n    int
}

// branch is a node of the tree: one level of a key.
type branch[V any] struct {
	kids  map[string]*branch[V] // by level, including + and #
	key   string
	value V
	has   bool // key and value are set
}

// Len returns the number of keys.
func (t *Tree[V]) Len() int { return t.n }

// Get returns the value stored for key.
func (t *Tree[V]) Get(key string) (v V, ok bool) {
	b := &t.root
	for level := range Levels(key) {
		if b = b.kids[level]; b == nil {
			return v, false
		}
	}
	return b.value, b.has
}

// Set stores v for key and returns the value that it replaces.
func (t *Tree[V]) Set(key string, v V) (old V, had bool) {
	b := &t.root
	for level := range Levels(key) {
		next := b.kids[level]
		if next == nil {
			next = new(branch[V])
			if b.kids == nil {
				b.kids = make(map[string]*branch[V])
			}
			b.kids[level] = next
		}
		b = next
	}
	old = b.value
	had = b.has
	if !had {
		t.n++
	}
	b.key = key
	b.value = v
	b.has = true
	return old, had
}

// Delete removes key and returns the value that was stored for it. Tree nodes that are no longer needed are removed
// too.
func (t *Tree[V]) Delete(key string) (old V, had bool) {
	path := []*branch[V]{&t.root}
	var levels []string
	for level := range Levels(key) {
		b := path[len(path)-1].kids[level]
		if b == nil {
			return old, false
		}
		path = append(path, b)
		levels = append(levels, level)
	}
	b := path[len(path)-1]
	if !b.has {
		return old, false
	}
	old = b.value
	var none V
	b.key = ""
	b.value = none
	b.has = false
	t.n--
	for i := len(levels) - 1; i >= 0 && len(path[i+1].kids) == 0 && !path[i+1].has; i-- {
		delete(path[i].kids, levels[i])
	}
	return old, true
}

// walk is a pending step in a tree search: a branch to visit, and the levels of the name or filter that remain to be
// matched there.
type walk[V any] struct {
	b    *branch[V]
	rest string
	more bool // at least one level remains, which may be empty
}

// Matching yields the filters that match the topic name, with their values, in no particular order. It visits each
// branch at most once.
func (t *Tree[V]) Matching(name string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		todo := []walk[V]{{&t.root, name, true}}
		for len(todo) > 0 {
			w := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			wild := w.b != &t.root || len(name) == 0 || name[0] != '$' // [MQTT-4.7.2-1]
			if b := w.b.kids["#"]; b != nil && wild && b.has && !yield(b.key, b.value) {
				return
			}
			if !w.more {
				if w.b.has && !yield(w.b.key, w.b.value) {
					return
				}
				continue
			}
			level, rest, more := Cut(w.rest)
			if b := w.b.kids["+"]; b != nil && wild {
				todo = append(todo, walk[V]{b, rest, more})
			}
			if b := w.b.kids[level]; b != nil && level != "+" && level != "#" {
				todo = append(todo, walk[V]{b, rest, more})
			}
		}
	}
}

// Within yields the topic names that match the filter, with their values, in no particular order.
func (t *Tree[V]) Within(filter string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		todo := []walk[V]{{&t.root, filter, true}}
		for len(todo) > 0 {
			w := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			level, rest, more := Cut(w.rest)
			if w.more && level != "+" && level != "#" {
				if b := w.b.kids[level]; b != nil {
					todo = append(todo, walk[V]{b, rest, more})
				}
				continue
			}
			if !w.more || level == "#" {
				if w.b.has && !yield(w.b.key, w.b.value) {
					return
				}
			}
			if !w.more {
				continue
			}
			if level == "#" {
				rest = w.rest
				more = true
			}
			for l, b := range w.b.kids {
				if w.b == &t.root && len(l) > 0 && l[0] == '$' { // [MQTT-4.7.2-1]
					continue
				}
				todo = append(todo, walk[V]{b, rest, more})
			}
		}
	}
}

// All yields all keys and values, in no particular order.
func (t *Tree[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		todo := []*branch[V]{&t.root}
		for len(todo) > 0 {
			b := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			if b.has && !yield(b.key, b.value) {
				return
			}
			for _, k := range b.kids {
				todo = append(todo, k)
			}
		}
	}
}
