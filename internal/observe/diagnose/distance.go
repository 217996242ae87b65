package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/myelin-mqtt/myelin/topic"
)

// These scores rate the similarity of a filter and a topic. Scores lower than the constant related have no name: they
// count the leading levels that the filter and the topic have in common.
const (
	related  = 500  // they have the same names in another arrangement
	misspelt = 1000 // they differ by a typing mistake
)

// maxCompared limits the combined length of two topics that are compared. Longer topics would take too much time.
const maxCompared = 2048

// slips lists common mistakes in spelling a topic. Each entry has a description, and a function that normalizes a topic
// so that the mistake makes no difference.
var slips = []struct {
	text   string
	remove func(string) string
}{
	{"they differ in letter case", strings.ToLower},
	{"one of them has a space or an invisible character", func(s string) string {
		return without(s, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) })
	}},
	{"one of them has quotation marks", func(s string) string {
		return without(s, func(r rune) bool { return unicode.Is(unicode.Quotation_Mark, r) })
	}},
	{"only / separates levels", strings.NewReplacer(`\`, "/", ".", "/", "%2F", "/", "%2f", "/").Replace},
	{"one of them has - where the other has _", strings.NewReplacer("_", "-").Replace},
	{"one of them has an extra leading or trailing /", func(s string) string { return strings.Trim(s, "/") }},
	{"one of them has // instead of /", strings.NewReplacer("//", "/").Replace},
}

func without(s string, drop func(rune) bool) string {
	return strings.Join(strings.FieldsFunc(s, drop), "")
}

// distance scores how similar a filter is to a topic that it does not match, and describes the difference. A higher
// score means more similar, and 0 means nothing in common. The filter may be invalid.
func distance(filter, name string) (near int, wrong string) {
	if filter == "" || name == "" || len(filter)+len(name) > maxCompared {
		return 0, ""
	}
	if found := slipsBetween(filter, name); found != nil {
		return 2*misspelt - len(found), strings.Join(found, ", and ")
	}
	if name[0] == '$' && topic.Match(filter, "x"+name[1:]) {
		return related, "leading wildcards do not match topics that begin with $"
	}
	if i := strings.IndexAny(filter, "*+#"); i >= 0 && strings.HasPrefix(name, filter[:i]) {
		if _, err := topic.ParseFilter(filter); filter[i] == '*' {
			return misspelt, "* is not a wildcard: + matches one level, and # matches all remaining levels"
		} else if err != nil {
			return misspelt, "+ and # must each fill a whole level, and # must be last"
		}
	}
	return distanceOfLevels(strings.Split(filter, "/"), strings.Split(name, "/"))
}

// slipsBetween describes the spelling mistakes that keep filter from matching name. It returns nil if correcting them
// would not be enough.
func slipsBetween(filter, name string) (found []string) {
	matchesWithout := func(kept int) bool {
		f := filter
		n := name
		for i, slip := range slips {
			if i != kept {
				f = slip.remove(f)
				n = slip.remove(n)
			}
		}
		return f != "" && n != "" && topic.Match(f, n)
	}
	if !matchesWithout(-1) {
		return nil
	}
	for i, slip := range slips {
		if !matchesWithout(i) {
			found = append(found, slip.text)
		}
	}
	return found
}

func distanceOfLevels(filter, name []string) (near int, wrong string) {
	matches := func(f, n []string) bool { return topic.Match(strings.Join(f, "/"), strings.Join(n, "/")) }
	for near < min(len(filter), len(name)) && (filter[near] == "+" || filter[near] == name[near]) {
		near++
	}
	named := slices.ContainsFunc(filter[:near], func(level string) bool { return level != "+" && level != "" })
	switch {
	case near == len(filter):
		return related + near, "the topic has more levels"
	case near == len(name) && named:
		return related + near, "the topic has fewer levels"
	case near == len(name):
		return near, "the topic has fewer levels"
	}
	wrong = fmt.Sprintf("the filter has %q where the topic has %q", filter[near], name[near])
	f := filter[near:]
	n := name[near:]
	nextIsLiteral := len(f) > 1 && f[1] != "#" && f[1] != "+"
	switch {
	case isTypo(f[0], n[0]) && matches(append([]string{"+"}, f[1:]...), append([]string{"x"}, n[1:]...)):
		return misspelt, wrong
	case len(n) > 1 && matches(f, n[1:]) && len(name) > 2:
		return related, fmt.Sprintf("the filter lacks the level %q", n[0])
	case nextIsLiteral && matches(f[1:], n) && len(filter) > 2:
		return related, fmt.Sprintf("the topic lacks the level %q", f[0])
	case slices.Equal(sortedLevels(filter), sortedLevels(name)):
		return related + len(name), "they have the same levels in a different order"
	}
	return near, wrong
}

// commonPrefix returns how many bytes two topics have in common at their beginning.
func commonPrefix(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func sortedLevels(levels []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(levels)), func(level string) bool { return level == "" })
}

// isTypo reports whether a and b look like the same word with a typing error: they differ by one letter, or two letters
// are swapped. Short words and words that differ by a digit do not count, because they usually name different things.
func isTypo(a, b string) bool {
	x := []rune(a)
	y := []rune(b)
	if max(len(x), len(y)) < 5 {
		return false
	}
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x = x[1:]
		y = y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x = x[:len(x)-1]
		y = y[:len(y)-1]
	}
	swapped := len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
	oneLetter := len(x) <= 1 && len(y) <= 1
	if !swapped && !oneLetter {
		return false
	}
	if strings.ContainsAny(string(x)+string(y), "0123456789") {
		return false
	}
	return !strings.ContainsAny(a, "0123456789") || len(x) != len(y)
}
