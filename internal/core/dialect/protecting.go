package dialect

// A filter in the syntax of another program, such as locks/* or a list without brackets, is valid in MQTT and matches
// nothing. In a deny rule or an `except`, that would leave open what the user wants closed.
// So such a filter is refused.

import (
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Literal precedes a filter or a name in a file to say that it is meant as it is written.
const Literal = "$literal/"

const (
	separators = ",;|"
	quotes     = "“”„‘‚«»"
)

// foreign matches the separators, quotes, wildcards and placeholders of other programs.
var foreign = regexp.MustCompile(`[` + separators + quotes + `*>{}\\]|\$(?i:user|client)|%[CU]\b|^%$`)

// Protecting checks a filter that denies or excludes topics, and returns it without Literal. If the filter seems to be
// mistyped, what and hint say how. placeholders matches those that the caller supports, and may be nil.
func Protecting(filter string, placeholders *regexp.Regexp) (plain, what, hint string) {
	if plain, ok := strings.CutPrefix(filter, Literal); ok {
		return plain, "", ""
	}
	what, hint = Mistyped(filter, placeholders)
	if what != "" {
		hint += "; if the topic is really spelled like that, write " + fault.Quote(Literal+filter)
	}
	return filter, what, hint
}

// Plain returns filters that have passed Protecting, without Literal.
func Plain(filters []string) (all []string) {
	for _, f := range filters {
		all = append(all, strings.TrimPrefix(f, Literal))
	}
	return all
}

// Mistyped is like Protecting for a filter that is stored, and so cannot have Literal.
func Mistyped(filter string, placeholders *regexp.Regexp) (what, hint string) {
	covering := Covering(filter, placeholders)
	if covering == nil {
		return "", ""
	}
	for i, f := range covering {
		covering[i] = fault.Quote(f)
	}
	hint = "write " + covering[0]
	if len(covering) > 1 {
		hint = "write a list: [" + strings.Join(covering, ", ") + "]"
	}
	return fault.Quote(filter) + " would match only a topic with exactly these characters", hint + "; MQTT's only wildcards are + and #"
}

// Covering returns filters that match whatever a mistyped filter can mean, or nil if the filter is not mistyped. They
// have a wildcard in place of each level that is not understood.
func Covering(filter string, placeholders *regexp.Regexp) (all []string) {
	isForeign := func(level string) bool {
		if placeholders != nil {
			level = placeholders.ReplaceAllString(level, "x")
		}
		return foreign.MatchString(level)
	}
	if !strings.HasSuffix(filter, "/") && !slices.ContainsFunc(strings.Split(filter, "/"), isForeign) {
		return nil
	}
	for item := range strings.FieldsFuncSeq(filter, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		item = strings.Trim(item, ` "'[]’`+quotes)
		if item == "" {
			continue
		}
		levels := strings.Split(item, "/")
		for i, level := range levels {
			isLast := i == len(levels)-1
			if level == "**" || (isLast && (level == "" || isForeign(level))) {
				levels = append(levels[:i], "#")
				break
			}
			if isForeign(level) {
				levels[i] = "+"
			}
		}
		all = append(all, strings.Join(levels, "/"))
	}
	if all == nil {
		return []string{"#"}
	}
	return all
}
