package broker

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file answers what the HTTP API asks before it sends a command in the name of a caller.

func (p forProgram) MayUse(ctx context.Context, use snapshot.Use) (bool, error) {
	actions := []Action{Publish}
	if use.Read {
		actions = []Action{Subscribe, Receive}
	}
	o := p.b.options()
	if strings.HasPrefix(use.Topic, ForwardPrefix) || (!use.Read && o.isClosedTopic([]byte(use.Topic))) {
		return false, nil
	}
	if o.Authorizer == nil {
		return true, nil
	}
	who := &Client{ID: use.Client, Username: use.User, Address: use.Address, Version: packet.V5}
	known := make(chan struct{}, 1)
	for len(actions) > 0 {
		q := AccessRequest{Client: who, Action: actions[0], Topic: use.Topic, QoS: use.QoS, Retain: use.Retain}
		switch o.Authorizer.Access(&q, func() { wake(known) }) {
		case Allow:
			actions = actions[1:]
		case Later:
			select {
			case <-known:
			case <-ctx.Done():
				return false, ctx.Err()
			}
		case Unavailable:
			return false, errors.New(event.AccessUnavailable)
		default:
			return false, nil
		}
	}
	return true, nil
}

func (p forProgram) Subscribers(name string) (all []string, err error) {
	b := p.b
	m, err := packet.NewPublish(&Message{Topic: name, QoS: packet.AtLeastOnce}, 0)
	if err != nil {
		return nil, err
	}
	t := tally{connected: map[string]bool{}}
	err = b.withWorker(func(w *worker) {
		x := &publication{outgoing: outgoing{msg: m}, matches: w.match(m.Topic())}
		t.addRecipients(w, x)
		for _, g := range x.entry.Groups {
			for _, member := range g.Members() {
				t.connected[member.To.recipientID()] = true
			}
		}
	})
	for clientID := range t.connected {
		if !b.isOwnClient(clientID) {
			all = append(all, clientID)
		}
	}
	for _, id := range b.directory.forwards() {
		subs, _ := b.directory.subscriptions(id)
		if b.forwards.IsBridge(id) && slices.ContainsFunc(subs, func(s sess.Subscription) bool { return topic.Match(s.Filter(), name) }) {
			all = append(all, id)
		}
	}
	return all, err
}

func (p forProgram) VersionOf(clientID string) packet.Version {
	if s, _ := p.b.Session(clientID); s.Connected {
		return s.Version
	}
	return p.b.shape.lastConnection(clientID).Version
}
