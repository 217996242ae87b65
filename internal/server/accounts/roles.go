package accounts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// fileOfRole returns where a file defines a role, as FILE:LINE, or "".
func (s *Service) fileOfRole(name string) string { return s.o.Rules.Policy().PlaceOfRole(name) }

// saveRole checks a role, and puts it into the draft.
func (d *draft) saveRole(name string, rules []acl.Rule) error {
	if err := identity.CheckRoleName(name); err != nil {
		return invalid(err)
	}
	old := d.Role(name)
	if file := d.s.fileOfRole(name); file != "" && old == nil {
		return refuse(ErrConflict, "change it there, or choose another name", "the role %q belongs to %s", name, file)
	}
	text, err := acl.FormatRole(rules)
	if err != nil {
		return invalid(err)
	}
	if r := (&identity.Role{Name: name, Rules: text}); old != nil && old.Rules != text && strings.Contains(text, "%u/") {
		for u := range d.allUsers {
			if slices.Contains(u.Roles, name) && reachesOthers(u.Name, r) {
				return refuse(ErrConflict, "remove the role from the user first", "the user %q could access other devices' topics", u.Name)
			}
		}
	}
	d.putRole(old, name, text)
	return nil
}

// SetRole adds a role or replaces its rules. text is a list of rules in YAML or JSON. version is the version of the
// role that the caller last saw, or 0 to skip that check. The result previews access decisions after the change. If dry
// is set, nothing is stored.
func (s *Service) SetRole(ctx context.Context, by Actor, name string, text []byte, version uint64, dry bool) (Outlook, error) {
	rules, err := acl.ParseRole("rules", text)
	if err != nil {
		return Outlook{}, invalid(err)
	}
	var after Outlook
	err = s.change(ctx, by, dry, func(d *draft) error {
		after = d.outlook()
		var before []acl.Rule
		if old := d.Role(name); old != nil {
			before = acl.RulesOf(old)
		}
		if err := acl.Mistyped(rules, before); err != nil {
			return invalid(err)
		}
		return cmp.Or(expect("role", name, cmp.Or(d.Role(name), new(identity.Role)).Version, version), d.saveRole(name, rules))
	})
	return after, err
}

// Warnings returns the faults of a role as sentences, with their hints.
func Warnings(faults fault.Faults) (all []string) {
	for _, f := range faults {
		all = append(all, fmt.Sprintf("%s, rule %d: %s; %s", f.Where, f.Line, f.What, f.Hint))
	}
	return all
}

// logWarnings logs a warning for each deny rule of a stored role that is probably wrong.
func (s *Service) logWarnings(role string) {
	for _, f := range s.o.Rules.LintRole(role) {
		s.o.Logger.Warn("an access rule is probably wrong", "role", role, "rule", f.Line, "err", f.What, "hint", f.Hint)
	}
}

// RemoveRole removes a role. It fails if any user has the role, because the role's deny rules would silently stop
// applying.
func (s *Service) RemoveRole(ctx context.Context, by Actor, name string) error {
	return s.change(ctx, by, false, func(d *draft) error { return d.removeRole(name) })
}

func (d *draft) removeRole(name string) error {
	old := d.Role(name)
	switch file := d.s.fileOfRole(name); {
	case old == nil && file != "":
		return refuse(ErrConflict, "remove it there", "the role %s belongs to %s", fault.Quote(name), file)
	case old == nil:
		return refuse(ErrNotFound, "`myelin ctl role list` lists them", "there is no role %s", fault.Quote(name))
	}
	if user := d.holder(name); user != "" {
		return refuse(ErrConflict, "`myelin ctl user list --search "+name+"` lists the users with this role",
			"the user %q has the role %q", user, name)
	}
	d.putRole(old, name, "")
	return nil
}

// holder returns a user who has a role, or "".
func (d *draft) holder(role string) string {
	for u := range d.allUsers {
		if slices.Contains(u.Roles, role) {
			return u.Name
		}
	}
	return ""
}

// allUsers yields all users, with the draft's changes applied.
func (d *draft) allUsers(yield func(*identity.User) bool) {
	for _, at := range d.users {
		if u := d.userAt(at); u != nil && !yield(u) {
			return
		}
	}
	for u := range d.s.o.Table.Users {
		if _, changed := d.users[u.Name]; !changed && !yield(u) {
			return
		}
	}
}

// Allow lets one user publish or subscribe to a topic filter, by adding a rule to the user's personal role. That role
// is checked last, so it cannot override a deny rule. Allow returns the name of the role and the rule. If dry is set,
// nothing is stored.
func (s *Service) Allow(ctx context.Context, by Actor, name string, publish bool, topic string, dry bool) (role, rule string, err error) {
	q := acl.Query{User: name, Publish: publish, Topic: topic}
	filter := acl.Query{Topic: topic} // a rule has a filter, also for publishing
	if err := filter.CheckTopic(); err != nil {
		return "", "", refuse(ErrInvalid, "", "topic %s: %w", fault.Quote(topic), err)
	}
	if !publish {
		q.Topic = filter.Topic // without $share
	}
	if strings.Contains(topic, "%c") || strings.Contains(topic, "%u") || strings.Contains(topic, "%{") { // a client has chosen it
		return "", "", refuse(ErrInvalid, "if this is intended, add the rule to a role",
			"a rule would read %s as a placeholder", fault.Quote(topic))
	}
	added := acl.Rule{Allow: true, Publish: publish, Subscribe: !publish, Topics: []string{q.Topic}, QoS: packet.ExactlyOnce, Retain: true}
	if rule, err = acl.FormatRole([]acl.Rule{added}); err != nil {
		return "", "", invalid(err)
	}
	role = identity.OwnRole(name)
	return role, strings.Trim(rule, "[]"), s.change(ctx, by, dry, func(d *draft) error {
		old, err := d.existing(name, 0)
		if err != nil {
			return err
		}
		q.Client = cmp.Or(old.ClientID, name)
		q.Receive = !publish
		switch now, _ := s.o.Rules.Explain(&q, nil); {
		case now.Allow:
			return nil
		case now.Matched:
			return refuse(ErrConflict, "if this is intended, change that rule", "%s denies it", now.Rule)
		}
		var rules []acl.Rule
		// If the user does not have the role, its old rules were withdrawn or belonged to another user.
		if r := d.Role(role); r != nil && slices.Contains(old.Roles, role) {
			rules = acl.RulesOf(r)
		}
		u := old.Clone()
		u.Roles = names(append(u.Roles, role))
		if err := d.saveRole(role, append(rules, added)); err != nil {
			return err
		}
		return d.saveUser(old, u)
	})
}

// TopicsOf returns the topics that a user may use.
func (s *Service) TopicsOf(u *identity.User) acl.Topics { return s.o.Rules.TopicsOf(u) }
