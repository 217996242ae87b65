package feed

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/topic"
)

// senderOf identifies the publisher of a message. Myelin's own clients send for no device.
func (f *Feed) senderOf(m *current.Message) (from current.Sender) {
	b := privileged.Of(f.o.Broker)
	switch {
	case m.Client == "" && m.Source != current.Recorded: // only the history always knows the client
		from.User = f.userNamedIn(m.Topic)
	case m.Client != "" && !b.IsOwnClient(m.Client):
		from = current.Sender{Client: m.Client, User: b.UserOf(m.Client)}
	}
	if u := f.o.Users.User(from.User); u != nil {
		from.UserID = u.ID
	}
	return from
}

// userNamedIn returns the stored user who may publish to a topic because the topic has the user's name, or "".
func (f *Feed) userNamedIn(name string) string {
	for level := range topic.Levels(name) {
		isOwn := func(filter string) bool {
			return topic.Match(filter, name) && slices.Contains(strings.Split(filter, "/"), level)
		}
		if u := f.o.Users.User(level); u != nil && slices.ContainsFunc(f.o.PublishFilters(u), isOwn) {
			return u.Name
		}
	}
	return ""
}

// IsRemoved reports whether a sender was a stored user that does not exist any more.
func (f *Feed) IsRemoved(s current.Sender) bool {
	return s.UserID != 0 && f.o.Users != nil && f.o.Users.User(s.User) == nil
}

// WasUserRemoved reports whether a stored user with this name has existed, and does not exist now.
func (f *Feed) WasUserRemoved(name string) bool {
	return f.o.Users != nil && f.o.Users.User(name) == nil && f.o.Users.Removal(name) != nil
}

// isOrphan reports whether a value belonged to a stored user that was removed. The devices behind a gateway stay when
// that gets another user.
func (f *Feed) isOrphan(v *current.Value) bool {
	return f.IsRemoved(v.Sender) && !reading.IsDeclared(v.Field) && !f.isZigbee(v.Topic)
}
