package acl

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

// matchesName is the function for the operator `matches` if the pattern is not a constant. The name cannot occur in
// a condition.
const matchesName = "matches a computed pattern"

// maxMatching bounds the length of a text times the size of the pattern, which takes about 10 ms.
const maxMatching = 1 << 20

var errPattern = errors.New("the regular expression takes too long")

// matches reports whether a text matches a regular expression that may contain names of the client.
func matches(args ...any) (any, error) {
	text := args[0].(string)
	pattern := args[1].(string)
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if sizeOf(tree) > maxMatching/(len(text)+1) {
		return nil, errPattern
	}
	return regexp.MatchString(pattern, text)
}

// sizeOf estimates the instructions of a regular expression whose repetitions are written out.
func sizeOf(r *syntax.Regexp) int {
	n := 1 + len(r.Rune)
	for _, sub := range r.Sub {
		n += sizeOf(sub)
	}
	if r.Op == syntax.OpRepeat {
		n *= max(r.Min, r.Max, 1)
	}
	return min(n, maxMatching+1)
}
