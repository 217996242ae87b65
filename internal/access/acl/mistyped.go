package acl

// A mistyped denial would match nothing; see dialect.Protecting. In a file it is an error. A stored role or a token
// cannot be corrected before it is used, so its denial covers each level that is not understood.

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
)

// Mistyped returns an error for the first denied topic in rules that is mistyped. rules belong to a stored role. The
// topics that the role has denied before are accepted, so that its other rules can still be changed.
func Mistyped(rules, before []Rule) error {
	for _, x := range rules {
		for _, t := range x.Topics {
			what, hint := dialect.Mistyped(t, rolePlaceholders)
			if x.Allow || what == "" {
				continue
			}
			if !slices.ContainsFunc(before, func(old Rule) bool { return !old.Allow && slices.Contains(old.Topics, t) }) {
				return fault.Faults{{Where: x.File, Line: x.Line, What: "the denial " + what, Hint: withPlaceholders(t, hint)}}
			}
		}
	}
	return nil
}

// withPlaceholders adds to the hint for a mistyped filter how to write what may be a placeholder.
func withPlaceholders(filter, hint string) string {
	if !strings.ContainsAny(filter, "{$%") {
		return hint
	}
	return "%u stands for the user name, and %c for the client ID; or " + hint
}

// coverMistyped makes a denial that is not from a file cover whatever its mistyped filters can mean.
func (r *rule) coverMistyped() {
	for _, filter := range r.Topics {
		for _, covering := range dialect.Covering(filter, r.placeholders()) {
			if p, err := parsePattern(covering, r.placeholders()); err == nil { // an invalid one means no topic
				r.patterns = append(r.patterns, p)
			}
		}
	}
}

// deniedUser is like dialect.Protecting for the name of a user to whom a file denies something.
func deniedUser(name string) (plain, what, hint string) {
	if plain, ok := strings.CutPrefix(name, dialect.Literal); ok {
		return plain, "", ""
	}
	isList := strings.ContainsAny(name, ",;") && !strings.Contains(name, "=") // CN=a,O=b is the subject of a certificate
	if !isList && !strings.ContainsAny(name, "*“”„‘«»") {
		return name, "", ""
	}
	return name, "would apply only to a user with exactly the name " + fault.Quote(name),
		"write a list, such as [guest, kid], or give the users a role; if that is the name, write " + fault.Quote(dialect.Literal+name)
}
