package acl

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/topic"
)

// pattern is the parsed topic filter of a rule. %c and %u stand for the client identifier and the user name. In a
// stored role, %{NAME} stands for an attribute of the user.
type pattern struct {
	levels     []level
	client     bool     // contains %c
	user       bool     // contains %u
	attributes []string // names in its %{NAME} placeholders
	wide       *pattern // with placeholders: everything below the levels before the first one
	// ambiguous is true if a level contains two placeholders. A client could then shift the boundary between the two
	// values by its choice of name.
	ambiguous bool
}

// level is one level of a pattern.
type level struct {
	kind  kind
	parts []part // set only if kind is word
}

type kind uint8

const (
	word kind = iota // text with or without placeholders
	plus
	hash
)

// part is text or a placeholder.
type part struct {
	text string
	what placeholder
}

type placeholder uint8

const (
	none placeholder = iota
	clientID
	userName
	attribute // the text of the part is its name
)

// placeholderValues holds the values that replace the placeholders in a pattern.
type placeholderValues struct {
	client, user string
	stored       *identity.User // may be nil
}

// value returns the text that a part stands for.
func (w *placeholderValues) value(p *part) string {
	switch p.what {
	case none:
		return p.text
	case clientID:
		return w.client
	case userName:
		return w.user
	}
	return w.stored.Attribute(p.text)
}

// hasAttributes reports whether each named attribute has a value that can be used within a topic level.
func (w *placeholderValues) hasAttributes(names []string) bool {
	for _, name := range names {
		if !plain(w.stored.Attribute(name)) {
			return false
		}
	}
	return true
}

var errTwoNames = errors.New("one level can contain only one of %c and %u: put a / between them")

var errShare = errors.New("$share is not allowed in a rule: shared subscriptions are checked by the filter after it")

// newPattern parses a topic filter. If literally is true, %c and %u are treated as ordinary text.
func newPattern(text string, literally bool) (pattern, error) {
	if literally {
		return parsePattern(text, nil)
	}
	return parsePattern(text, namePlaceholders)
}

var (
	namePlaceholders = regexp.MustCompile("%[cu]")
	rolePlaceholders = regexp.MustCompile(`%[cu]|%\{[\w.@-]+\}`)
)

// parsePattern parses a topic filter. placeholders matches the placeholders to recognize; if it is nil, all text is
// literal.
func parsePattern(text string, placeholders *regexp.Regexp) (pattern, error) {
	if strings.HasPrefix(text, "$share/") {
		return pattern{}, errShare
	}
	plain := text
	if placeholders != nil { // any text works for this check
		plain = placeholders.ReplaceAllString(text, "x")
	}
	if placeholders == rolePlaceholders && strings.Contains(plain, "%{") {
		return pattern{}, errors.New("an attribute is written as %{NAME}, with letters, digits and ._@-")
	}
	if _, err := topic.ParseFilter(plain); err != nil {
		return pattern{}, err
	}
	var p pattern
	for l := range topic.Levels(text) {
		switch l {
		case "+":
			p.levels = append(p.levels, level{kind: plus})
		case "#":
			p.levels = append(p.levels, level{kind: hash})
		default:
			w := p.word(l, placeholders)
			if p.wide == nil && (p.client || p.user || p.attributes != nil) {
				p.wide = &pattern{levels: append(slices.Clone(p.levels), level{kind: hash})}
			}
			p.levels = append(p.levels, w)
		}
	}
	return p, nil
}

// word parses one level.
func (p *pattern) word(s string, placeholders *regexp.Regexp) (l level) {
	var names [][]int
	if placeholders != nil {
		names = placeholders.FindAllStringIndex(s, -1)
	}
	p.ambiguous = p.ambiguous || len(names) > 1
	end := 0
	for _, at := range names {
		if at[0] > end {
			l.parts = append(l.parts, part{text: s[end:at[0]]})
		}
		switch end = at[1]; s[at[0]:end] {
		case "%c":
			l.parts = append(l.parts, part{what: clientID})
			p.client = true
		case "%u":
			l.parts = append(l.parts, part{what: userName})
			p.user = true
		default:
			name := s[at[0]+2 : end-1]
			l.parts = append(l.parts, part{name, attribute})
			p.attributes = append(p.attributes, name)
		}
	}
	if end < len(s) || s == "" {
		l.parts = append(l.parts, part{text: s[end:]})
	}
	return l
}

// fits reports whether the values in w can safely replace the placeholders of p. Three kinds of value are unsafe. A
// value with a wildcard or a slash would widen the pattern. An empty value would leave an empty level. A value that
// puts $ at the start of the pattern would reach special topics, which wildcards do not match.
func (p *pattern) fits(w *placeholderValues) bool {
	badClient := p.client && !plain(w.client)
	if badClient || (p.user && !plain(w.user)) || !w.hasAttributes(p.attributes) {
		return false
	}
	first := p.levels[0]
	return first.kind != word || first.parts[0].what == none || w.value(&first.parts[0])[0] != '$'
}

// denied returns the pattern to use when p belongs to a denying rule. That is normally p itself. If a value in w cannot
// fill its placeholder, for example because it contains a slash, the result is a wider pattern that covers every topic
// that could be meant. A client therefore cannot evade the rule by choosing such a name.
func (p *pattern) denied(w *placeholderValues) *pattern {
	badClient := p.client && strings.ContainsAny(w.client, "+#/\x00")
	if badClient || (p.user && strings.ContainsAny(w.user, "+#/\x00")) || !w.hasAttributes(p.attributes) {
		return p.wide
	}
	return p
}

// plain reports whether name can be inserted into a topic level: it is not empty, and contains no wildcard, slash or
// NUL.
func plain(name string) bool {
	return name != "" && !strings.ContainsAny(name, "+#/\x00")
}

// is reports whether a level without wildcards equals s.
func (l *level) is(s string, w *placeholderValues) bool {
	for i := range l.parts {
		text := w.value(&l.parts[i])
		if !strings.HasPrefix(s, text) {
			return false
		}
		s = s[len(text):]
	}
	return s == ""
}

// text returns a level without wildcards, with the values of its placeholders.
func (l *level) text(w *placeholderValues) (text string) {
	for i := range l.parts {
		text += w.value(&l.parts[i])
	}
	return text
}

// dollar reports whether the level starts with $. Wildcards do not match such a first level [MQTT-4.7.2-1].
func (l *level) dollar() bool { return l.kind == word && strings.HasPrefix(l.parts[0].text, "$") }

// covers reports whether p matches every topic name that the filter f matches. f may also be a plain topic name. It
// must be valid and have no $share prefix. The caller must have checked that p.fits(w) is true.
func (p *pattern) covers(f string, w *placeholderValues) bool {
	last := len(p.levels) - 1
	for i, more := 0, true; ; i++ {
		if !more {
			return i > last || (i == last && p.levels[i].kind == hash) // a/# matches a, too
		}
		if i > last {
			return false
		}
		var s string
		s, f, more = topic.Cut(f)
		switch l := &p.levels[i]; {
		case l.kind == hash:
			return i > 0 || !strings.HasPrefix(s, "$")
		case s == "#": // only +/# at the front is as wide
			return i == 0 && l.kind == plus && last == 1 && p.levels[1].kind == hash
		case l.kind == plus:
			if i == 0 && strings.HasPrefix(s, "$") {
				return false
			}
		case s == "+" || !l.is(s, w):
			return false
		}
	}
}

// overlaps reports whether any topic name matches both p and the filter f, which must be valid and without $share.
func (p *pattern) overlaps(f string, w *placeholderValues) bool {
	last := len(p.levels) - 1
	for i, more := 0, true; ; i++ {
		if !more {
			return i > last || (i == last && p.levels[i].kind == hash)
		}
		var s string
		s, f, more = topic.Cut(f)
		if i > last {
			return s == "#"
		}
		switch l := &p.levels[i]; {
		case l.kind == hash:
			return i > 0 || !strings.HasPrefix(s, "$")
		case s == "#":
			return i > 0 || !l.dollar()
		case l.kind == plus:
			if i == 0 && strings.HasPrefix(s, "$") {
				return false
			}
		case s == "+":
			if i == 0 && l.dollar() {
				return false
			}
		case !l.is(s, w):
			return false
		}
	}
}
