package acl

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// Topics summarizes the topics that a user may use. In its filters, the user's name and attributes replace their
// placeholders. %c is replaced only if the user is bound to one client identifier.
type Topics struct {
	Publish, Subscribe []string
	Except             []string // denied filters that take precedence over some of the allowed filters
}

// TopicsOf returns the topics that the file and the stored roles give a user. It leaves out permissions with a
// condition.
func (a *Authorizer) TopicsOf(u *identity.User) (t Topics) {
	now := a.now.Load()
	q := &Query{User: u.Name, stored: u}
	w := &placeholderValues{client: "%c", user: u.Name, stored: u}
	if u.ClientID != "" {
		w.client = u.ClientID
	}
	var denied []string
	for _, p := range slices.Concat([]*Policy{now.policy}, slices.Collect(now.rolesOf(q))) {
		if p == nil {
			continue
		}
		roles := p.rolesFor(q).roles
		for _, r := range p.rules {
			switch {
			case !r.concerns(u.Name, roles):
			case !r.Allow:
				denied = r.appendFilters(denied, w)
			case r.when == nil:
				t.Except = denied
				if r.Publish {
					t.Publish = r.appendFilters(t.Publish, w)
				}
				if r.Subscribe {
					t.Subscribe = r.appendFilters(t.Subscribe, w)
				}
			}
		}
	}
	return t
}

// maxListed limits each list of Topics.
const maxListed = 100

// appendFilters appends the rule's filters to list, with their placeholders filled in, and skips duplicates. Filters
// beyond maxListed are replaced by a single "...".
func (r *rule) appendFilters(list []string, w *placeholderValues) []string {
	for i := 0; i < len(r.patterns) && len(list) <= maxListed; i++ {
		p := &r.patterns[i]
		if !r.Allow {
			p = p.denied(w)
		} else if !p.fits(w) {
			continue
		}
		switch filter := p.filter(w); {
		case slices.Contains(list, filter):
		case len(list) == maxListed:
			list = append(list, "...")
		default:
			list = append(list, filter)
		}
	}
	return list
}

// filter returns the pattern with the values of its placeholders.
func (p *pattern) filter(w *placeholderValues) string {
	levels := make([]string, len(p.levels))
	for i, l := range p.levels {
		levels[i] = [...]string{word: "", plus: "+", hash: "#"}[l.kind] + l.text(w)
	}
	return strings.Join(levels, "/")
}
