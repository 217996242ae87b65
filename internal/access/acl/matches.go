package acl

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

// matchesName names the function that replaces the `matches` operator when the pattern is not a constant. The name
// contains spaces, so a condition cannot call it directly.
const matchesName = "matches a computed pattern"

// maxMatching limits the product of text length and pattern size. A match at this limit takes about 10 ms.
const maxMatching = 1 << 20

var errPattern = errors.New("the regular expression takes too long")

// matches reports whether the text args[0] matches the regular expression args[1]. The expression may contain names
// chosen by the client, so the cost of matching is limited.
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

// sizeOf estimates the number of instructions in a regular expression once its repetitions are expanded.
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
