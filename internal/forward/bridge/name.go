package bridge

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/dial"
)

// Machines that start from one image have the same host name, and so their bridges have the same default client
// identifier. Two bridges with one identifier would share a session at the far end, and each would acknowledge the
// messages of the other. A bridge notices this when the far end has a session that the bridge has never joined.

// clientID returns the client identifier for the next connection.
func (l *Link) clientID(notes []string) string {
	stored := noted(notes, clientNote)
	if l.leaf == nil {
		return cmp.Or(l.ClientID, stored, l.Host+"."+l.Name)
	}
	if l.leaf.DefaultName && strings.HasPrefix(stored, l.ClientID+"-") { // a new host name ends the substitute
		l.rename(stored)
	}
	return l.Status().Name
}

// rename makes a leaf use a substitute for its default name.
func (l *Link) rename(name string) {
	l.update(func(s *Status) { s.Name = name })
	if l.leaf.DefaultStateTopic {
		l.stateTopic = l.leaf.StateTopicOf(name)
	}
}

// connectUnderOwnName connects to the far end. If a leaf finds an unknown session under its default name, the leaf
// does not touch that session, and connects under a substitute name. Other bridges take the session and log a warning:
// their owner has chosen the identifier, or may have removed the bridge and added it again.
func (l *Link) connectUnderOwnName(ctx context.Context, server dial.Target, id string, notes []string) (*line, error) {
	remote, err := l.connectRemote(ctx, server, id, notes)
	if err != nil || !l.isUnknownSession(remote, notes) {
		return remote, err
	}
	if l.leaf == nil || !l.leaf.DefaultName || id != l.ClientID {
		l.q.Log.Warn(l.farEnd+" already has a session with this client identifier; if another broker uses it, both lose messages",
			"client", id, "hint", "give each leaf its own leaf.name, and each bridge its own client_id")
		return remote, nil
	}
	remote.disconnect(ctx)
	remote.close()
	substitute := id + "-" + strings.ToLower(rand.Text()[:6])
	if err := l.save(ctx, append(without(notes, clientNote), clientNote+substitute)); err != nil {
		return nil, err
	}
	l.rename(substitute)
	l.q.Log.Warn("the cluster already has a session with the name of this machine, so the leaf takes another name",
		"taken", id, "name", substitute, "hint", "if that session belongs to this leaf, which has lost its data, set leaf.name to "+id)
	return l.connectRemote(ctx, server, substitute, notes)
}

// isUnknownSession reports whether the far end has resumed a session that this bridge has never joined. A broker
// without a data directory cannot tell.
func (l *Link) isUnknownSession(remote *line, notes []string) bool {
	joined := slices.Contains(notes, joinedNote+remote.clientID) || l.Status().Connects > 0
	return remote.connack.SessionPresent && !joined && !l.Volatile
}
