package leaf

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

// A note records a fact about the session in the cluster. It is a subscription of the local session that no message
// matches, so it is stored, backed up and lost together with that session.
const (
	notePrefix = "$SYS/leaf/v1/"
	joinedNote = notePrefix + "joined/" // and a name: both sessions agree on their packet identifiers
	filterNote = notePrefix + "in/"     // and a filter: the cluster may have this subscription
)

const dialTimeout = 15 * time.Second

func readNotes(b *broker.Broker) (notes []string) {
	_ = b.SubscriptionsOf(store.LeafID, func(s broker.SubscriptionInfo) bool { // without a session there are none
		if strings.HasPrefix(s.Filter, notePrefix) {
			notes = append(notes, s.Filter)
		}
		return true
	})
	return notes
}

// save makes the local session have the filters of the options, and these notes.
func (l *Link) save(ctx context.Context, notes []string) error {
	if err := l.session.Subscribe(ctx, slices.Concat(l.o.Out, notes)); err != nil {
		return fmt.Errorf("store the session of the leaf: %w", err)
	}
	return nil
}

// Retire stops a broker that is no longer a leaf from keeping further messages. Those that it has kept stay.
func Retire(ctx context.Context, b *broker.Broker, log *slog.Logger) error {
	session := broker.NewLeafSession(b)
	if !session.Reserved() {
		return nil
	}
	log.Warn("leaf: this broker was a leaf; set leaf.join to go on, or end the session", "session", store.LeafID, "queued", queued(b))
	return session.Subscribe(ctx, readNotes(b))
}

func (l *Link) connectLocal(ctx context.Context) (*peer, error) {
	conn, err := l.session.Dial()
	if err != nil {
		return nil, err
	}
	p, err := connect(ctx, conn, "the leaf", &packet.Connect{ClientID: store.LeafID, KeepAlive: 60})
	if err == nil && !p.connack.SessionPresent {
		p.close()
		return nil, errors.New("the session has been ended")
	}
	return p, err
}

func (l *Link) connectRemote(ctx context.Context, server dial.Target) (*peer, error) {
	password, config, err := l.o.Credentials()
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := server.Dial(limited, dial.Options{TLS: config})
	if err != nil {
		return nil, err
	}
	k := &packet.Connect{
		ClientID: l.o.Name, KeepAlive: uint16(l.o.KeepAlive / time.Second), MaxPacket: uint32(l.o.MaxPacket + len(l.o.Prefix)),
		Username: l.o.Username, HasUsername: l.o.Username != "", Password: password, HasPassword: password != nil,
	}
	if l.o.StateTopic != "" {
		k.Will = &packet.Will{Message: packet.Message{Topic: l.o.StateTopic, Payload: []byte("offline"), QoS: 1, Retain: true}}
	}
	return connect(ctx, conn, "the cluster", k)
}

// announce publishes the state. It uses QoS 0, because all packet identifiers belong to the local session.
func (l *Link) announce(remote *peer) {
	if l.o.StateTopic != "" {
		m := &packet.Message{Topic: l.o.StateTopic, Payload: []byte("online")}
		remote.unsent = packet.AppendMessage(remote.unsent, m, packet.V5, packet.PublishOpts{Retain: true})
	}
}

// pair brings the two sessions into agreement. It returns the filters that the cluster denies.
func (l *Link) pair(ctx context.Context, remote *peer) (denied []string, err error) {
	old, notes, filters := readNotes(l.broker), []string{joinedNote + l.o.Name}, l.o.remoteFilters()
	joined, present := slices.Contains(old, notes[0]), remote.connack.SessionPresent
	if joined && !present {
		l.o.Logger.Warn("leaf: the cluster no longer has this leaf's session; messages that waited there are lost", "name", l.o.Name)
	}
	if e := remote.connack.SessionExpiry; e != nil && *e != math.MaxUint32 {
		l.o.Logger.Warn("leaf: the cluster keeps this leaf's session for a limited time", "expiry", time.Duration(*e)*time.Second)
	}
	// A new session reuses packet identifiers. If the other one still held them, it would take new messages for
	// duplicates.
	if !joined || !present {
		err = l.session.Release(ctx)
	}
	if err == nil && !joined && present {
		err = releaseAll(ctx, remote)
	}
	if err != nil {
		return nil, err
	}
	for _, f := range filters {
		notes = append(notes, filterNote+f)
	}
	if err := l.save(ctx, slices.Concat(old, notes)); err != nil {
		return nil, err
	}
	if denied, err = l.subscribe(ctx, remote, filters); err != nil {
		return nil, err
	}
	for _, note := range old {
		if f, ok := strings.CutPrefix(note, filterNote); ok && !slices.Contains(filters, f) {
			remote.send(&packet.Unsubscribe{ID: 1, Filters: []string{f}})
			if _, err := remote.await(ctx, packet.UNSUBACK); err != nil {
				return nil, err
			}
		}
	}
	return denied, l.save(ctx, notes)
}

// releaseAll frees every packet identifier. Clean Start would do that too, but would discard the queued messages.
func releaseAll(ctx context.Context, p *peer) error {
	const atOnce = 771 // divides the number of identifiers
	for first := 1; first < math.MaxUint16; first += atOnce {
		for i := range atOnce {
			p.ack(packet.PUBREL, uint16(first+i))
		}
		for range atOnce {
			if _, err := p.await(ctx, packet.PUBCOMP); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Link) subscribe(ctx context.Context, remote *peer, filters []string) (denied []string, err error) {
	if len(filters) == 0 {
		return nil, nil
	}
	const retainedIfNew = 1 << packet.RetainHandlingShift
	options := packet.SubOptions(remote.maxQoS) | packet.NoLocal | packet.RetainAsPublished | retainedIfNew
	request := &packet.Subscribe{ID: 1}
	for _, f := range filters {
		request.Filters = append(request.Filters, packet.Subscription{Filter: f, Options: options})
	}
	remote.send(request)
	answer, err := remote.await(ctx, packet.SUBACK)
	if err != nil {
		return nil, err
	}
	codes := answer.(*packet.Suback).Codes
	if len(codes) != len(filters) {
		return nil, fmt.Errorf("the SUBACK has %d reason codes for %d filters", len(codes), len(filters))
	}
	for i, code := range codes {
		switch {
		case code == packet.QuotaExceeded || code == packet.UnspecifiedError: // may pass
			return nil, fmt.Errorf("subscribe to %q: %v", filters[i], code)
		case code.Failed():
			l.o.Logger.Warn("leaf: the cluster refuses a subscription", "filter", filters[i], "code", code.String())
			denied = append(denied, filters[i])
		}
	}
	return denied, nil
}
