package route

import (
	"strings"
	"unsafe"

	"github.com/myelin-mqtt/myelin/topic"
)

// Cursor visits the retained messages that a filter matches, in the byte order of their topic names. It works in
// limited steps, and the index may change between them. A name that exists all the time is visited exactly once, with
// its current message. A Cursor is not safe for concurrent use.
type Cursor[M any] struct {
	r      *Retained[M]
	filter string
	from   []byte // names below it have been visited
	batch  []item[M]
	done   bool
	all    bool // include names with $ that the filter would not match
}

// Cursor returns a cursor for the names that match filter, which must not have a share name. A filter without wildcards
// needs only one lookup.
func (r *Retained[M]) Cursor(filter string) *Cursor[M] { return &Cursor[M]{r: r, filter: filter} }

// After makes a new cursor begin after a name.
func (c *Cursor[M]) After(name string) { c.from = append(append(c.from[:0], name...), 0) }

// All returns a cursor for all names, including names that begin with $.
func (r *Retained[M]) All() *Cursor[M] { return &Cursor[M]{r: r, filter: "#", all: true} }

// Next visits up to limit names, and reports whether there may be more. yield is called without a lock, so it may use
// the index. If yield returns false, the next call continues after that name.
func (c *Cursor[M]) Next(limit int, yield func(name string, m M) bool) (more bool) {
	if c.done {
		return false
	}
	if topic.HasWildcard(c.filter) {
		c.collect(max(limit, 1))
	} else {
		if m, ok := c.r.Get(c.filter); ok {
			c.batch = append(c.batch, item[M]{c.filter, m})
		}
		c.done = true
	}
	defer func() {
		clear(c.batch)
		c.batch = c.batch[:0]
	}()
	for i := range c.batch {
		it := &c.batch[i]
		if yield(it.name, it.m) {
			continue
		}
		if i < len(c.batch)-1 {
			c.After(it.name)
			c.done = false
		}
		break
	}
	return !c.done
}

// collect visits up to limit names and adds the matches to c.batch. It sets c.from to the name at which to continue.
func (c *Cursor[M]) collect(limit int) {
	c.r.mu.RLock()
	defer c.r.mu.RUnlock()
	order := &c.r.order
	it, p := order.at(order.seek(text(c.from)))
	for ; limit > 0 && it != nil; limit-- {
		match, jump := c.matchOrJump(it.name)
		if match {
			c.batch = append(c.batch, *it)
		}
		switch {
		case !jump:
			p.item++
			it, p = order.at(p)
		case len(c.from) == 0:
			c.done = true
			return
		default:
			it, p = order.at(order.seek(text(c.from)))
		}
	}
	if it == nil {
		c.done = true
		return
	}
	c.from = append(c.from[:0], it.name...)
}

// matchOrJump reports whether the filter matches name. After a mismatch the cursor can often skip a range of names. In
// that case jump is true, and c.from is set to the next name that could match, or is empty if no later name can.
//
// Skipping works because names with a common prefix are adjacent. If name differs from the filter at some level, the
// next candidate consists of name's earlier levels followed by the filter's level. If that candidate is already passed,
// the search continues after all names that share these earlier levels.
func (c *Cursor[M]) matchOrJump(name string) (match, jump bool) {
	if !c.all && strings.HasPrefix(name, "$") && (c.filter[0] == '+' || c.filter[0] == '#') { // [MQTT-4.7.2-1]
		c.from = append(c.from[:0], '$'+1)
		return false, true
	}
	filter := c.filter
	begin := 0 // index in name at which the level begins
	for {
		want, frest, fmore := topic.Cut(filter)
		if want == "#" {
			return true, false
		}
		have, _, more := topic.Cut(name[begin:])
		end := begin + len(have)
		switch {
		case want != "+" && want != have:
			c.jumpTo(name, begin, want, fmore)
			return false, true
		case !more:
			return !fmore || frest == "#", false
		case !fmore: // all names that begin with name[:end]/ are too long
			c.jumpOver(name[:end])
			return false, true
		}
		filter = frest
		begin = end + 1
	}
}

// jumpTo skips ahead after a topic name has failed to match the filter. It sets c.from to the next name that could
// match. The parameter begin is the offset in name of the level that differs, and want is the filter's text for that
// level. The flag deeper is true if the filter has further levels.
func (c *Cursor[M]) jumpTo(name string, begin int, want string, deeper bool) {
	c.from = append(append(c.from[:0], name[:begin]...), want...)
	if text(c.from) > name {
		return
	}
	c.from = append(c.from, '/')
	switch {
	case deeper && text(c.from) > name:
	case begin == 0:
		c.from = c.from[:0]
	default:
		c.jumpOver(name[:begin-1])
	}
}

// jumpOver moves c.from past all names that have the prefix levels + "/".
func (c *Cursor[M]) jumpOver(levels string) {
	c.from = append(append(c.from[:0], levels...), '/'+1)
}

// text returns b as a string without copying it. Use the result only for comparisons.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
