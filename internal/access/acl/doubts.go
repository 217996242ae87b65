package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Doubts returns the denials that are valid, but probably do not deny what they were meant to. exists reports whether
// there is a user; it is nil if that is not known.
func (p *Policy) Doubts(exists func(user string) bool) (all fault.Faults) {
	given := map[string]bool{}
	for _, set := range p.users {
		for _, role := range set.roles {
			given[role] = true
		}
	}
	var publishAll, subscribeAll *rule // the first rules that allow it to everybody
	for _, r := range p.rules {
		if r.Allow {
			if publishAll == nil && r.Publish && r.allowsAll() && r.QoS == highest && r.Retain {
				publishAll = r
			}
			if subscribeAll == nil && r.Subscribe && r.allowsAll() {
				subscribeAll = r
			}
			continue
		}
		doubt := func(what, hint string) {
			all = append(all, fault.Fault{Where: r.File, Line: r.Line, What: "the denial " + what, Hint: hint})
		}
		r.doubtTopics(doubt)
		r.doubtUsers(exists, doubt)
		for _, role := range r.Roles {
			if !given[role] {
				doubt("names the role "+fault.Quote(role)+", which no user has", "give it to users in the section `users`")
			}
		}
		if slices.ContainsFunc(r.Topics, func(t string) bool { return strings.HasPrefix(t, "$") }) {
			continue // # does not cover them
		}
		const order = "the first rule that matches decides: move the denial before it"
		if r.Publish && publishAll != nil {
			doubt(fmt.Sprintf("never applies to publishing, because line %d allows every topic", publishAll.Line), order)
		} else if r.Subscribe && subscribeAll != nil {
			doubt(fmt.Sprintf("never applies to subscribing, because line %d allows every topic", subscribeAll.Line), order)
		}
	}
	all.Sort()
	return all
}

// allowsAll reports whether a rule that allows applies to everybody, always, and to the filter #.
func (r *rule) allowsAll() bool {
	return r.everybody() && r.when == nil && slices.Contains(r.Topics, "#")
}

func (r *rule) doubtTopics(doubt func(what, hint string)) {
	for _, t := range r.Topics {
		switch {
		case strings.Contains(t, ","):
			doubt("takes "+fault.Quote(t)+" for one topic, with the comma", "write a list, such as [a/b, c/d], or a rule for each topic")
		case strings.Contains(t, "*"):
			doubt("takes the * in "+fault.Quote(t)+" for an ordinary character", "write + for one level, or # for all further levels")
		}
	}
}

func (r *rule) doubtUsers(exists func(string) bool, doubt func(what, hint string)) {
	for _, u := range r.Users {
		switch {
		case exists != nil && exists(u):
		case strings.Contains(u, ",") && !strings.Contains(u, "="): // CN=a,O=b is the subject of a certificate
			doubt("takes "+fault.Quote(u)+" for one user name, with the comma", "write a list, such as [guest, kid]")
		case strings.Contains(u, "*"):
			doubt("takes the * in the user name "+fault.Quote(u)+" for an ordinary character", "list the users, or give them a role")
		case exists != nil:
			doubt("names the user "+fault.Quote(u)+", who is not in the password file", "correct the name, or remove it")
		}
	}
}
