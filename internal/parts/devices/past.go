package devices

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/uptime"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
)

// The timeouts for reading the history. After a timeout, the answer uses what was read, and may be marked as
// incomplete.
const (
	shortRead = 2 * time.Second
	longRead  = 15 * time.Second
)

const (
	day = 24 * time.Hour
	// latestWithin is how far back the latest messages of a device are sought.
	latestWithin = 31 * day
	// maxIdentifiers limits the client identifiers that a device may have had.
	maxIdentifiers = 10_000
)

// recorded returns the history, or nil.
func (a *API) recorded() *recorder.Store {
	if a.history == nil || a.history.Messages == nil {
		return nil
	}
	return a.history.Messages()
}

// recordsPresence reports whether the history records presence messages, which show when clients were connected.
func (a *API) recordsPresence() bool {
	return a.presence && a.recorded() != nil && a.history.Keeps(store.PresenceTopic("device"))
}

// subject is a device that is being looked up in the history, with the results so far.
type subject struct {
	*entry
	clients map[string]bool // the client identifiers that the device has used
	topic   string          // if set, the device's messages are selected by this topic instead of by client

	removed   *removed.List
	removedAt int64 // see roster.removedAt

	declarations *declared.Index
	sender       current.Sender // of its messages
	gateway      *subject       // nil unless the device is behind one
	uptime       uptime.Record
	first        int64 // when its first connection ever began, if that is in the period
}

func (r *roster) subject(e *entry) *subject {
	x := &subject{entry: e, clients: map[string]bool{}, declarations: cmp.Or(r.declarations, new(declared.Index))}
	x.removed = r.removed
	x.removedAt = r.removedAt(e)
	connected := e
	if e.isBehindGateway() && e.parent != 0 {
		connected = &r.all[e.parent-1]
		x.gateway = r.subject(connected)
	}
	x.sender = current.Sender{Client: connected.ID, User: connected.User}
	for _, m := range r.members(e) {
		if m.ID != "" {
			x.clients[m.ID] = true
		}
		if m.Connected {
			x.uptime.Add(m.connectedAt()*1000, uptime.Open(), "")
		}
	}
	if e.source == fromZigbee {
		x.topic = e.details.topic
	}
	return x
}

// presenceKeyOf returns a key for a user that cannot collide with a topic [MQTT-4.7.3-2].
func presenceKeyOf(user string) string { return "\x00" + user }

// addPresence extends a history query so that it selects the device's presence messages. It returns the key by which
// these messages are matched to the device, or "" if there are none.
func (x *subject) addPresence(to *recorder.Senders) (key string) {
	switch x.source {
	case fromUser:
		to.Users[x.name] = true
		return presenceKeyOf(x.name)
	case fromClient:
		key = store.PresenceTopic(x.name)
	case fromZigbee:
		key = x.topic + zigbee.AvailabilitySuffix
	default:
		return ""
	}
	to.Topics[key] = true
	return key
}

// addMessages extends a history query so that it selects the messages that the device has published.
func (x *subject) addMessages(to *recorder.Senders) {
	if x.topics() == nil {
		maps.Copy(to.Clients, x.clients)
	}
	for _, name := range x.topics() {
		to.Topics[name] = true
	}
}

// topics returns nil if the device's messages are selected by their client.
func (x *subject) topics() []string {
	switch {
	case x.topic != "":
		return []string{x.topic}
	case x.source == fromDeclaration:
		return x.declared().topics
	}
	return x.heardTopics()
}

func newSenders() *recorder.Senders {
	return &recorder.Senders{Clients: map[string]bool{}, Topics: map[string]bool{}, Users: map[string]bool{}}
}

// trace reads from the history when the devices were online since the given time, and which client identifiers they
// used.
func (a *API) trace(ctx context.Context, some []*subject, from time.Time) error {
	h := a.recorded()
	if h == nil {
		return nil
	}
	some = withGateways(some)
	of := newSenders()
	byKey := map[string]*subject{}
	var zigbee, declaring []*subject
	for _, x := range some {
		if x.source == fromZigbee {
			zigbee = append(zigbee, x)
		} else if x.source == fromDeclaration && x.details.hasAvailability && declared.FollowsChanges(x.declared().entities) {
			declaring = append(declaring, x)
		} else if (x.source == fromUser || x.source == fromClient) && x.heardTopics() == nil && a.recordsPresence() {
			byKey[x.addPresence(of)] = x
			x.uptime.Traced = true
		}
	}
	if len(byKey) > 0 {
		err := h.ReadBack(ctx, recorder.Period{From: from}, of, func(m *recorder.Record) bool {
			if p, ok := store.ReadPresence(m.Payload); ok {
				byKey[m.Topic].addConnection(&p)
				byKey[presenceKeyOf(p.User)].addConnection(&p)
			}
			return true
		})
		if err == nil {
			err = uptime.MarkCrashes(ctx, h, each(some, func(x *subject) *uptime.Record { return &x.uptime }), from)
		}
		begin := cmp.Or(h.Begin(), time.Now()).UnixMilli()
		for _, x := range byKey {
			x.uptime.Known = max(begin, x.first)
			x.uptime.Traced = err == nil
		}
		if err != nil {
			return err
		}
	}
	err := cmp.Or(traceZigbee(ctx, h, zigbee, from), a.traceDeclared(ctx, h, declaring, from))
	gaps := uptime.GapsInPresence(h, from)
	for _, x := range some {
		if x.removedAt != 0 && x.isBehindGateway() { // addConnection has left out the connections of a removed client
			x.uptime.ForgetUntil(x.removedAt)
		}
		x.markHistoryGaps(gaps)
	}
	for _, x := range some {
		if x.gateway != nil {
			x.uptime.MarkAbsentGateway(&x.gateway.uptime)
		}
	}
	return err
}

// addConnection records the client identifier of a presence message and, if the connection has ended, its period. x may
// be nil.
func (x *subject) addConnection(p *store.Presence) {
	if x == nil || x.isRemovedConnection(p) {
		return
	}
	if len(x.clients) < maxIdentifiers {
		x.clients[p.Client] = true
	}
	if p.Connections == 1 && p.IsOnline() {
		x.first = p.Time.UnixMilli() // they come newest first
	}
	if !p.IsOnline() {
		x.uptime.Add(p.OnlineSince.UnixMilli(), p.Time.UnixMilli(), p.Reason)
	}
}

// tooSlow converts a timeout while reading the history into a remark that the answer is incomplete. ctx is the
// request's context. Other errors are returned unchanged.
func tooSlow(ctx context.Context, err error) (incomplete string, _ error) {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return "reading the history took too long, so older messages are missing", nil
	}
	return "", err
}

// traceZigbee reads from the history when the given Zigbee devices were online.
func traceZigbee(ctx context.Context, h *recorder.Store, some []*subject, from time.Time) error {
	byTopic := map[string]*uptime.Record{}
	for _, x := range some {
		x.uptime.Known = uptime.Open()
		if x.state == judge.Online || x.state == judge.Offline {
			x.uptime.AddChange(x.stateSince*1000, x.state == judge.Online)
		}
		if x.uptime.Known > from.UnixMilli() && x.state != judge.Heard {
			byTopic[x.topic+zigbee.AvailabilitySuffix] = &x.uptime
		}
	}
	return uptime.ReadAvailability(ctx, h, byTopic, from)
}

// traceDeclared reads from the history when the given declared devices were online.
func (a *API) traceDeclared(ctx context.Context, h *recorder.Store, some []*subject, from time.Time) error {
	if len(some) == 0 {
		return nil
	}
	fields := map[string]bool{}
	for _, x := range some {
		maps.Copy(fields, declared.SourcesOfState(x.declared().entities))
	}
	changes := uptime.StateChanges{}
	for field, v := range a.values.Declared(func(field string) bool { return fields[field] }) {
		changes[field] = []current.Value{*v}
	}
	if err := changes.ReadEarlier(ctx, h, a.values.Index(), from); err != nil {
		return err
	}
	for _, x := range some {
		changes.ApplyTo(&x.uptime, x.declarations, x.declared().entities)
	}
	return nil
}

// withGateways returns the devices and their gateways, each once. The devices of one gateway then share its subject.
func withGateways(some []*subject) []*subject {
	all := slices.Clone(some)
	byID := map[string]*subject{}
	for _, x := range some {
		byID[x.id()] = x
	}
	for _, x := range some {
		if x.gateway == nil {
			continue
		}
		id := x.gateway.id()
		if byID[id] == nil {
			byID[id] = x.gateway
			all = append(all, x.gateway)
		}
		x.gateway = byID[id]
	}
	return all
}

// markHistoryGaps makes the device's state unknown where a missing message could change it.
func (x *subject) markHistoryGaps(gaps uptime.Gaps) {
	if len(gaps) == 0 || !x.uptime.Traced {
		return
	}
	stateBegan := cmp.Or(x.reported.since, time.Now().Unix())
	if x.source == fromUser || x.source == fromClient {
		x.uptime.MarkLostConnections(gaps, stateBegan)
	} else {
		x.uptime.MarkLostChanges(gaps, stateBegan)
	}
}

// line returns the device's availability in a period, or nil if its connections are not known.
func (x *subject) line(from, to time.Time) *uptime.DeviceLine {
	var leftAt int64
	if x.hasLeft() {
		leftAt = x.stateSince * 1000
	}
	return x.uptime.Line(from, to, leftAt)
}
