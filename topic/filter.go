package topic

import (
	"fmt"
	"iter"
	"strings"
)

// sharePrefix starts the filter of a shared subscription.
const sharePrefix = "$share/"

// Filter is a valid topic filter, split into its parts. It is comparable and can be the key of a map. ParseFilter
// creates it.
type Filter struct {
	Share  string // share name, or "" if the subscription is not shared
	Filter string // the filter that topic names are matched against, without $share/NAME/
}

// ParseFilter validates and splits the topic filter of a SUBSCRIBE or UNSUBSCRIBE packet. The parts share memory with
// s.
func ParseFilter(s string) (Filter, error) {
	if err := checkText(s); err != nil {
		return Filter{}, fmt.Errorf("parse filter: %w", err)
	}
	f := Filter{Filter: s}
	if rest, shared := strings.CutPrefix(s, sharePrefix); shared {
		name, filter, more := Cut(rest)
		if name == "" || strings.ContainsAny(name, "+#") { // [MQTT-4.8.2-1] [MQTT-4.8.2-2]
			return Filter{}, fmt.Errorf("parse filter: %w", ErrShareName)
		}
		if !more || filter == "" { // [MQTT-4.8.2-2]
			return Filter{}, fmt.Errorf("parse filter: %w", ErrShareFilter)
		}
		f = Filter{Share: name, Filter: filter}
	}
	if err := checkLevels(f.Filter); err != nil {
		return Filter{}, fmt.Errorf("parse filter: %w", err)
	}
	return f, nil
}

// Shared reports whether f is the filter of a shared subscription.
func (f Filter) Shared() bool { return f.Share != "" }

// Wildcard reports whether f contains + or #.
func (f Filter) Wildcard() bool { return HasWildcard(f.Filter) }

// String returns the filter as written in a SUBSCRIBE packet.
func (f Filter) String() string {
	if f.Share == "" {
		return f.Filter
	}
	return sharePrefix + f.Share + "/" + f.Filter
}

// HasWildcard reports whether filter contains + or #. The filter must not start with $share/NAME/.
func HasWildcard(filter string) bool {
	return strings.HasSuffix(filter, "#") || strings.IndexByte(filter, '+') >= 0
}

// Match reports whether the topic name matches filter, which must not start with $share/NAME/. Both must be valid. They
// are compared byte by byte, without normalization. [MQTT-4.7.3-4]
func Match(filter, name string) bool {
	if name == "" || filter == "" {
		return false
	}
	if name[0] == '$' && (filter[0] == '+' || filter[0] == '#') { // [MQTT-4.7.2-1]
		return false
	}
	for { // it compares bytes, because most filters fail at the first byte of a level
		f := 0
		n := 0
		switch isOneByte := len(filter) == 1 || (len(filter) > 1 && filter[1] == '/'); {
		case isOneByte && filter[0] == '#':
			return true
		case isOneByte && filter[0] == '+':
			f = 1
			for n < len(name) && name[n] != '/' {
				n++
			}
		default:
			for f < len(filter) && f < len(name) && filter[f] == name[f] && filter[f] != '/' {
				f++
			}
			n = f
		}
		if n == len(name) {
			return f == len(filter) || filter[f:] == "/#" // # also matches the parent level
		}
		if f == len(filter) || filter[f] != '/' || name[n] != '/' {
			return false
		}
		filter = filter[f+1:]
		name = name[n+1:]
	}
}

// Cut splits s after its first level. more reports whether a separator follows. If so, rest is the remaining text,
// whose first level may be empty.
func Cut(s string) (level, rest string, more bool) {
	if i := strings.IndexByte(s, '/'); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", false
}

// Levels yields the levels of a name or filter, including empty ones. It does not allocate.
func Levels(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for more := true; more; {
			var level string
			level, s, more = Cut(s)
			if !yield(level) {
				return
			}
		}
	}
}

// Depth returns the number of levels of a name or filter, which is at least 1.
func Depth(s string) int { return strings.Count(s, "/") + 1 }
