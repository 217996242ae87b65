package bridge

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// Machines that start from one image have the same host name, and so their bridges have the same default client
// identifier. Two bridges with one identifier would share a session at the far end, and each would acknowledge the
// messages of the other. A bridge notices this when the far end has a session that the bridge has never joined.
//
// A twin without a data directory looks like a restart, and a twin with a copied directory looks like a restore or an
// edit. So a bridge reports each sign that another broker uses its session. twin.go decides when a bridge that is not a
// leaf gives way.

const ownNameHint = "give each leaf its own leaf.name, and each bridge its own client_id"

// clientID returns the client identifier for the next connection.
func (l *Link) clientID(notes []string) string {
	stored := noted(notes, clientNote)
	if l.leaf == nil {
		return cmp.Or(l.ClientID, stored, l.defaultClientID())
	}
	if l.leaf.DefaultName && strings.HasPrefix(stored, l.ClientID+"-") { // a new host name ends the substitute
		l.rename(stored)
	}
	return l.Status().Name
}

// DefaultClientID returns the client identifier of a new bridge whose settings have none.
func DefaultClientID(host, name string) string { return host + "." + name }

func (l *Link) defaultClientID() string { return DefaultClientID(l.Host, l.Name) }

// withSuffix returns a substitute for a client identifier.
func withSuffix(id string) string { return id + "-" + strings.ToLower(rand.Text()[:6]) }

// rename makes a leaf use a substitute for its default name.
func (l *Link) rename(name string) {
	l.update(func(s *Status) { s.Name = name })
	if l.leaf.DefaultStateTopic {
		l.stateTopic = l.leaf.StateTopicOf(name)
	}
}

// connectUnderOwnName connects to the far end. If a leaf finds an unknown session under its default name, the leaf
// does not touch that session, and connects under a substitute name. Other bridges with a default identifier first look
// for evidence of a twin. If the owner has chosen the identifier, the bridge takes the session and logs a warning.
func (l *Link) connectUnderOwnName(ctx context.Context, server dial.Target, id string, notes []string) (*line, error) {
	remote, err := l.connectRemote(ctx, server, id, notes)
	if err == nil && l.mayTakeSubstitute() {
		return l.avoidTwin(ctx, server, remote, notes)
	}
	if err != nil || !l.isUnknownSession(remote, notes) {
		return remote, err
	}
	if l.leaf == nil || !l.leaf.DefaultName || id != l.ClientID {
		l.warnOfUnknownSession(id)
		return remote, nil
	}
	remote.disconnect(ctx)
	remote.close()
	substitute := withSuffix(id)
	if err := l.save(ctx, append(without(notes, clientNote), clientNote+substitute)); err != nil {
		return nil, err
	}
	l.rename(substitute)
	l.q.Log.Warn("the cluster already has a session with the name of this machine, so the leaf takes another name",
		"taken", id, "name", substitute, "hint", "if that session belongs to this leaf, which has lost its data, set leaf.name to "+id)
	return l.connectRemote(ctx, server, substitute, notes)
}

func (l *Link) warnOfUnknownSession(id string) {
	l.q.Log.Warn(l.farEnd+" already has a session with this client identifier; if another broker uses it, both lose messages",
		"client", id, "hint", ownNameHint)
}

// isUnknownSession reports whether the far end has resumed a session that this bridge has never joined. A broker
// without a data directory cannot tell.
func (l *Link) isUnknownSession(remote *line, notes []string) bool {
	joined := slices.Contains(notes, joinedNote+remote.clientID) || l.Status().Connects > 0
	return remote.connack.SessionPresent && !joined && !l.Volatile && !l.ExpectSession
}

// suspectTwin reports a sign that another broker uses the session id, and returns the sign with its explanation.
func (l *Link) suspectTwin(id string, sign error) error {
	err := fault.WithHint(fmt.Errorf("%w; if another broker also connects as %q, both lose messages", sign, id),
		ownNameHint+"; end a session in "+l.farEnd+" only if no broker keeps its name")
	l.q.Suspect(err)
	return err
}

// explainTakeover returns the error that has ended a connection, and reports a twin if the far end has given the
// session to another connection [MQTT-3.1.4-3]. In a cluster, that also happens when another node takes the bridge.
// Many brokers close such a connection without a reason, so an unexplained end gets a hint.
func (l *Link) explainTakeover(remote *line, err error) error {
	ended, _ := errors.AsType[lost](err)
	said, hasReason := errors.AsType[goodbye](err)
	if ended.by == remote.peer && !hasReason && fault.Of(err)[0].Hint == "" {
		return fault.WithHint(err, fmt.Sprintf("the log of %s may say why; if another broker also connects as %q, %s",
			l.farEnd, remote.clientID, ownNameHint))
	}
	if ended.by != remote.peer || said.code != packet.SessionTakenOver || l.q.Node != "" {
		return err
	}
	return l.suspectTwin(remote.clientID, err)
}

// checkPrefix reports a twin if a leaf finds a topic or a filter of another prefix in its session at the far end.
func (l *Link) checkPrefix(found string) {
	if l.leaf != nil && !strings.HasPrefix(found, l.leaf.Prefix) {
		_ = l.suspectTwin(l.Status().Name, fmt.Errorf("the leaf's session in the cluster has %.200q, which is outside leaf.prefix", found))
	}
}
