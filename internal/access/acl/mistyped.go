package acl

import (
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// A denial in the syntax of another program, such as locks/* or a list without brackets, is valid and would match
// nothing. So it denies its evident meaning in addition to its literal text. A mistyped allow rule grants nothing, and
// is left alone.

// foreignPlaceholders matches the placeholder syntax of other programs, such as ${username}, {clientid} or %U.
var foreignPlaceholders = regexp.MustCompile(`[$%]?\{[A-Za-z_][\w.]*\}|\$(?i:user|client)\w*|%[CU]\b`)

const typographicQuotes = "“”„‘’‚«»"

// Mistyped returns an error for the first denied topic in rules that is mistyped. rules belong to a stored role. The
// topics that the role has denied before are accepted, so that its other rules can still be changed.
func Mistyped(rules, before []Rule) error {
	for _, x := range rules {
		for _, t := range x.Topics {
			what, hint := (&rule{ofRole: true}).mistake(t)
			if x.Allow || what == "" {
				continue
			}
			if !slices.ContainsFunc(before, func(old Rule) bool { return !old.Allow && slices.Contains(old.Topics, t) }) {
				return fault.Faults{{Where: x.File, Line: x.Line, What: "the denial " + what, Hint: hint}}
			}
		}
	}
	return nil
}

// mistake returns what is mistyped in a denied topic filter, and how to correct it. what is "" if nothing is.
func (r *rule) mistake(filter string) (what, hint string) {
	if !strings.ContainsAny(filter, ",*{$%"+typographicQuotes) {
		return "", ""
	}
	const literal = "; if the topic really contains that, write + for its level"
	quoted := fault.Quote(filter)
	switch {
	case strings.Contains(filter, ","):
		return "has a comma in " + quoted, "write a list, such as [a/b, c/d], or a rule for each topic" + literal
	case strings.Contains(filter, "*"):
		return "has a * in " + quoted + ", which is not an MQTT wildcard", "write + for one level, or # for all further levels" + literal
	case strings.IndexAny(filter, typographicQuotes) == 0:
		return "has typographic quotes in " + quoted, `write straight quotes: "a/b"` + literal
	}
	found := foreignPlaceholders.FindAllString(filter, -1)
	if i := slices.IndexFunc(found, r.isForeign); i >= 0 {
		return "has the unknown placeholder " + found[i] + " in " + quoted,
			"write %u for the user name, %c for the client ID, and in a stored role %{NAME} for an attribute" + literal
	}
	return "", ""
}

// isForeign reports whether the rule does not support a match of foreignPlaceholders.
func (r *rule) isForeign(placeholder string) bool {
	return !r.ofRole || !strings.HasPrefix(placeholder, "%{")
}

// denyWhatIsMeant makes a denial also cover what its mistyped user names and filters evidently mean.
func (r *rule) denyWhatIsMeant() {
	if r.Allow {
		return
	}
	for _, name := range r.Users {
		r.meantUsers = append(r.meantUsers, meantUsers(name)...)
	}
	for _, filter := range r.Topics {
		for _, meant := range r.meantFilters(filter) {
			r.addGlob(meant)
		}
	}
}

// addGlob adds a result of meantFilters to the patterns, unless it is invalid and so means no topic.
func (r *rule) addGlob(filter string) {
	p, err := parsePattern(filter, r.placeholders())
	if err != nil {
		return
	}
	for i := range p.levels {
		l := &p.levels[i]
		l.glob = slices.ContainsFunc(l.parts, func(x part) bool { return strings.Contains(x.text, "*") })
	}
	if p.wide != nil { // it has copies of the levels before the first placeholder
		copy(p.wide.levels, p.levels[:len(p.wide.levels)-1])
	}
	r.patterns = append(r.patterns, p)
}

// meantFilters returns the filters that a mistyped filter evidently means, or nil if it is not mistyped. A * that is
// left in them stands for any text within its level.
func (r *rule) meantFilters(filter string) (all []string) {
	if what, _ := r.mistake(filter); what == "" {
		return nil
	}
	for _, item := range listItems(filter) {
		if strings.HasSuffix(item, "*") {
			item += "/#"
		}
		levels := strings.Split(foreignPlaceholders.ReplaceAllStringFunc(item, r.meantPlaceholder), "/")
		if i := slices.Index(levels, "**"); i >= 0 {
			levels = append(levels[:i], "#")
		}
		for i, l := range levels {
			if l == "*" {
				levels[i] = "+"
			}
		}
		all = append(all, strings.Join(levels, "/"))
	}
	return all
}

// meantPlaceholder translates a match of foreignPlaceholders. An unknown one may stand for any text.
func (r *rule) meantPlaceholder(placeholder string) string {
	switch name := strings.ToLower(strings.Trim(placeholder, "$%{}")); {
	case !r.isForeign(placeholder):
		return placeholder
	case name == "u", strings.HasPrefix(name, "user"):
		return "%u"
	case name == "c", name == "client", name == "clientid", name == "client_id":
		return "%c"
	}
	return "*"
}

// listItems splits a list that lacks its brackets, and removes the spaces and quotes around each item.
func listItems(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.Trim(item, ` "'[]`+typographicQuotes); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// meantUsers returns the names that a mistyped user name in a denial evidently means, or nil if it is not mistyped. A *
// in them stands for any text.
func meantUsers(name string) []string {
	isList := strings.Contains(name, ",") && !strings.Contains(name, "=") // CN=a,O=b is the subject of a certificate
	switch {
	case isList, strings.IndexAny(name, typographicQuotes) == 0:
		return listItems(name)
	case strings.Contains(name, "*"):
		return []string{name}
	}
	return nil
}

// matchesGlob reports whether s matches glob, in which * stands for any text.
func matchesGlob(glob, s string) bool {
	text, glob, more := strings.Cut(glob, "*")
	s, found := strings.CutPrefix(s, text)
	if !more {
		return found && s == ""
	}
	for found {
		if text, glob, more = strings.Cut(glob, "*"); !more {
			return strings.HasSuffix(s, text)
		}
		_, s, found = strings.Cut(s, text)
	}
	return false
}
