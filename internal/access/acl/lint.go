package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/topic"
)

// Lint returns warnings about rules that are valid but probably allow more than intended. exists reports whether a user
// exists; pass nil if the users are not known.
func (p *Policy) Lint(exists func(user string) bool) (all fault.Faults) {
	given := map[string]bool{}
	for _, set := range p.users {
		for _, role := range set.roles {
			given[role] = true
		}
	}
	publish := p.newOpenTopics()
	subscribe := p.newOpenTopics()
	for _, r := range p.rules {
		if r.stray {
			all = append(all, fault.Fault{
				Where: r.File, Line: r.Line, What: "the pattern applies to all clients, not just to the user above it",
				Hint: "write `topic` for that user, or move the line before the first `user`",
			})
		}
		if r.Allow {
			if r.Publish && r.QoS == highest && r.Retain {
				publish.add(r)
			}
			if r.Subscribe {
				subscribe.add(r)
			}
			continue
		}
		warn := func(what, hint string) {
			all = append(all, fault.Fault{Where: r.File, Line: r.Line, What: "the denial " + what, Hint: hint})
		}
		r.lintTopics(warn)
		r.lintUsers(exists, warn)
		for _, role := range r.Roles {
			if !given[role] {
				warn("names the role "+fault.Quote(role)+", which no user has", "assign it to users in the `users` section")
			}
		}
		const order = "the first rule that matches decides: move the denial before it"
		if before, what := publish.shadow(r); r.Publish && before != nil {
			warn(fmt.Sprintf("never applies to publishing, because %s allows %s", before.place(), what), order)
		} else if before, what := subscribe.shadow(r); r.Subscribe && before != nil {
			warn(fmt.Sprintf("never applies to subscribing, because %s allows %s", before.place(), what), order)
		}
	}
	all.Sort()
	return all
}

// place returns the rule's position, such as "line 12", for use in warnings.
func (r *rule) place() string {
	if r.ofRole {
		return fmt.Sprint("rule ", r.Line)
	}
	return fmt.Sprint("line ", r.Line)
}

// openTopics tracks which topic filters are already allowed unconditionally while Lint goes through the rules. The map
// key is a user name, or "" for everybody. Each tree maps a filter to the first rule that allows it.
type openTopics map[string]*topic.Tree[*rule]

// newOpenTopics returns an openTopics with one empty tree for everybody and one for each user named in a denying rule.
// It stops at maxLintedUsers, because a policy for a large fleet can name too many users to track.
func (p *Policy) newOpenTopics() openTopics {
	o := openTopics{"": {}}
	for _, r := range p.rules {
		for _, u := range r.Users {
			if !r.Allow && len(o) < maxLintedUsers {
				o[u] = new(topic.Tree[*rule])
			}
		}
	}
	return o
}

const maxLintedUsers = 100

func (o openTopics) add(r *rule) {
	users := slices.DeleteFunc(slices.Clone(r.Users), func(u string) bool { return o[u] == nil })
	if r.everybody() {
		users = []string{""}
	}
	if r.when != nil {
		return
	}
	for _, u := range users {
		for _, filter := range r.Topics {
			if _, known := o[u].Get(filter); !known {
				o[u].Set(filter, r)
			}
		}
	}
}

// shadow checks whether the rule denial comes too late, because an earlier rule already allows one of the denied topics
// to one of the affected users. If so, it returns the earlier rule and a description of the topic. Otherwise the
// returned rule is nil.
func (o openTopics) shadow(denial *rule) (before *rule, what string) {
	for _, u := range append([]string{""}, denial.Users...) {
		if o[u] == nil {
			continue
		}
		for _, t := range denial.Topics {
			for filter, r := range o[u].Matching(t) {
				if filter == "#" {
					return r, "every topic"
				} else if strings.HasSuffix(filter, "#") || !strings.HasSuffix(t, "#") {
					return r, fault.Quote(t)
				}
			}
		}
	}
	return nil, ""
}

func (r *rule) lintTopics(warn func(what, hint string)) {
	for _, t := range r.Topics {
		if covering := dialect.Covering(t, rolePlaceholders); r.ofRole && covering != nil {
			_, hint := dialect.Mistyped(t, rolePlaceholders)
			warn(fault.Quote(t)+" is not understood, so it also denies "+strings.Join(covering, " and "), hint)
		}
	}
}

func (r *rule) lintUsers(exists func(string) bool, warn func(what, hint string)) {
	for _, u := range r.Users {
		if exists != nil && !exists(u) {
			warn("names the user "+fault.Quote(u)+", who is not in the password file", "correct the name, or remove it")
		}
	}
}
