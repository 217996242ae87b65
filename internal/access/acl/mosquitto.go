package acl

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// parseMosquitto reads Mosquitto's ACL file:
//
//	topic [read|write|readwrite|deny] FILTER
//	user NAME
//	pattern [read|write|readwrite|deny] FILTER
//
// `topic` lines before the first `user` apply to clients without a user name, later ones to that user. `pattern`
// lines apply to everybody; only they have the placeholders %c and %u.
//
// Mosquitto ignores the order of the lines. It checks the user's denials first, then what the user is allowed, then
// the patterns in the same way. This function sorts the rules accordingly, so that the first match decides.
func parseMosquitto(name string, text []byte) (*Policy, fault.Faults) {
	m := mosquitto{name: name}
	for i, line := range strings.Split(string(text), "\n") {
		m.line(i+1, line)
	}
	if len(m.faults) > 0 {
		return nil, m.faults
	}
	p := &Policy{Name: name, isMosquitto: true, rules: slices.Concat(m.rules[:]...)}
	p.finish(nil)
	return p, nil
}

type mosquitto struct {
	name   string
	user   string // name in the most recent `user` line
	rules  [4][]*rule
	faults fault.Faults
}

func (m *mosquitto) fault(line int, what, hint string) {
	m.faults = append(m.faults, fault.Fault{Where: m.name, Line: line, What: what, Hint: hint})
}

// line parses one line.
func (m *mosquitto) line(n int, s string) {
	s = strings.TrimSpace(s)
	if s == "" || s[0] == '#' || m.faults.Enough() {
		return
	}
	if !utf8.ValidString(s) {
		e := readable.Encoding{Line: n}
		m.fault(n, e.Error(), e.Hint())
		return
	}
	verb, rest, _ := strings.Cut(s, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case verb != "topic" && verb != "pattern" && verb != "user":
		m.fault(n, fault.Quote(verb)+" is not topic, pattern or user", "if this file is in Myelin's ACL format, its name must end in .yaml")
	case rest == "":
		m.fault(n, verb+" needs a value", "")
	case verb == "user":
		m.user = rest
	default:
		m.rule(n, verb, rest)
	}
}

// rule parses the rest of line n, which starts with `topic` or `pattern`.
func (m *mosquitto) rule(n int, verb, rest string) {
	r := &rule{Rule: Rule{File: m.name, Line: n, Allow: true, Publish: true, Subscribe: true, QoS: highest, Retain: true}}
	if access, filter, more := strings.Cut(rest, " "); more {
		rest = strings.TrimSpace(filter)
		switch access {
		case "read":
			r.Publish = false
		case "write":
			r.Subscribe = false
		case "readwrite":
		case "deny":
			r.Allow = false
		default:
			m.fault(n, fault.Quote(access)+" is not read, write, readwrite or deny",
				"a topic filter with a space needs one of them before it")
			return
		}
	}
	plain := rest
	if !r.Allow {
		var what, hint string
		if plain, what, hint = dialect.Protecting(rest, namePlaceholders); what != "" {
			m.fault(n, "the denial "+what, withPlaceholders(rest, hint))
			return
		}
	}
	p, err := newPattern(plain, verb == "topic")
	if err != nil {
		m.fault(n, fmt.Sprintf("topic filter %s: %v", fault.Quote(rest), err), "")
		return
	}
	r.Topics = []string{rest}
	r.patterns = []pattern{p}
	list := 0
	switch {
	case verb == "pattern":
		list = 2
		r.plain = r.Allow // with or without a placeholder
		r.stray = r.Allow && m.user != "" && !strings.Contains(rest, "%u") && !strings.Contains(rest, "%c")
	case m.user != "":
		r.Users = []string{m.user}
	default:
		r.Anonymous = true
	}
	if r.Allow {
		list++
	}
	m.rules[list] = append(m.rules[list], r)
}

const highest = packet.QoS(2)

// AsYAMLRules converts the rules of a Mosquitto ACL file to rules for a YAML policy that apply under a condition.
// YAML has no literal %u, and no level with two placeholders. Such a rule is left out if it allows, and covers its
// whole branch if it denies. narrowed has the lines of these rules.
func (p *Policy) AsYAMLRules(when string) (all []Rule, narrowed []int) {
	for _, r := range p.rules {
		x := r.Rule
		x.When = when
		if r.plain {
			x.When += ` && not ((user + client) matches "[+#]")`
		}
		filter := r.Topics[0]
		if at := namePlaceholders.FindStringIndex(filter); at != nil && (!r.everybody() || r.patterns[0].ambiguous) {
			narrowed = append(narrowed, r.Line)
			if r.Allow {
				continue
			}
			x.Topics = []string{filter[:strings.LastIndexByte(filter[:at[0]], '/')+1] + "#"}
		}
		all = append(all, x)
	}
	return all, narrowed
}

var importedListener = regexp.MustCompile(store.ImportedListener + `\d+`)

func (p *Policy) noteImported(condition string) {
	for _, listener := range importedListener.FindAllString(condition, -1) {
		if p.imported == nil {
			p.imported = map[string]bool{}
		}
		p.imported[listener] = true
	}
}

// judgesImported reports whether p has the rules that Mosquitto had for an imported session. Other rules may depend on
// what only the client's next connection tells, so the session collects all messages until then. p may be nil.
func (p *Policy) judgesImported(listener string) bool {
	return p != nil && (p.isMosquitto || p.imported[listener])
}
