package feed

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

// ruleUsers implements rule.Users.
type ruleUsers struct{ values *Feed }

// UsersForRules returns the stored users as rules need them, or nil if the broker stores none.
func (f *Feed) UsersForRules() rule.Users {
	if f.o.Users == nil {
		return nil
	}
	return ruleUsers{f}
}

func (a ruleUsers) User(name string) rule.User { return RuleUser(a.values.o.Users.User(name)) }

func (a ruleUsers) SenderAt(topic string) (name string, isKnown bool) {
	isKnown = a.values.HasTopic(topic)
	return a.values.SenderAt(topic).User, isKnown
}

func (a ruleUsers) CatchUp() {
	a.values.ReadRetained()
	a.values.catchUp()
	a.values.Flush()
}

func (a ruleUsers) IsLeftOver(topic string) bool {
	if a.values.o.Removed.Last("", "", topic) == 0 {
		return false
	}
	m := a.values.retainedAt(topic)
	if m == nil {
		return false
	}
	return a.values.isRemovedMessage(&current.Message{Topic: topic, Millis: m.Since.UnixMilli(), Source: sourceOf(m)}, current.Sender{})
}

// RuleUser returns a stored user as rules need it. It returns nil if u is nil.
func RuleUser(u *identity.User) rule.User {
	if u == nil {
		return nil
	}
	return ruleUser{u}
}

type ruleUser struct{ *identity.User }

func (u ruleUser) HasRole(name string) bool { return slices.Contains(u.Roles, name) }
