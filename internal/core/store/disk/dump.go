package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
	"github.com/myelin-mqtt/myelin/packet"
)

// Parts selects what Dump yields. The sessions and queues of all clients come with the ledger of tracked messages.
type Parts struct {
	Sessions, Queues, Retained, Catalog bool
	// ClientID limits Sessions and Queues to one client. "" means all.
	ClientID string
}

// SessionLine is a session in a dump.
type SessionLine struct {
	Type          string          `json:"type"` // "session"
	ClientID      string          `json:"client_id"`
	User          string          `json:"user,omitempty"`     // its owner, if there is one
	Session       uint64          `json:"session"`            // its number in the store
	Expiry        uint32          `json:"expiry"`             // seconds after Detached; 4294967295 means never
	Detached      string          `json:"detached,omitempty"` // when its last connection ended; empty if it was connected
	Connection    *ConnectionLine `json:"connection,omitempty"`
	Will          *WillLine       `json:"will,omitempty"`
	Subscriptions []SubLine       `json:"subscriptions"`
	Inbound       []uint16        `json:"inbound,omitempty"`  // QoS 2 identifiers of messages whose PUBREL was not received
	Outbound      []OutboundLine  `json:"outbound,omitempty"` // messages in flight to the client
	LastID        uint16          `json:"last_id,omitempty"`  // the packet identifier after which new messages continue
	Queued        int             `json:"queued"`             // unfinished messages, queued or in flight
	QueuedBytes   int64           `json:"queued_bytes"`       // of topics and payloads
}

// ConnectionLine is the last connection of a session, for the access rules. See store.Connection.
type ConnectionLine struct {
	Username        string         `json:"username,omitempty"`
	Address         string         `json:"address,omitempty"`
	Listener        string         `json:"listener,omitempty"`
	Version         packet.Version `json:"version"`
	FromCertificate bool           `json:"from_certificate,omitempty"`
	Granted         bool           `json:"granted,omitempty"`
	Grant           string         `json:"grant,omitempty"`
	Roles           store.Roles    `json:"roles,omitempty"`
	UserID          string         `json:"user_id,omitempty"`
	MaxQueued       int64          `json:"max_queued,omitempty"`
	Notes           string         `json:"notes,omitempty"`
}

// WillLine is the will of a session.
type WillLine struct {
	MessageLine
	Delay    uint32 `json:"delay"`             // seconds
	Armed    bool   `json:"armed"`             // it must be published its delay after Detached
	Address  string `json:"address,omitempty"` // of the client that left it, for access rules
	Listener string `json:"listener,omitempty"`
	Granted  bool   `json:"granted,omitempty"` // the client's credentials contained permissions
}

// SubLine is a subscription.
type SubLine struct {
	Filter            string     `json:"filter"`
	ID                uint32     `json:"id,omitempty"`
	QoS               packet.QoS `json:"qos"`
	NoLocal           bool       `json:"no_local,omitempty"`
	RetainAsPublished bool       `json:"retain_as_published,omitempty"`
	RetainHandling    byte       `json:"retain_handling,omitempty"`
	RetainedOwed      bool       `json:"retained_owed,omitempty"` // retained messages for it are not queued yet
	Suspended         bool       `json:"suspended,omitempty"`     // the access rules deny it
}

// NewSubLine returns the line for a subscription.
func NewSubLine(x store.Sub) SubLine {
	o := x.Options
	return SubLine{
		Filter: x.Filter, ID: x.ID, QoS: o.QoS(), NoLocal: o.NoLocal(), RetainAsPublished: o.RetainAsPublished(),
		RetainHandling: o.RetainHandling(), RetainedOwed: x.RetainedPending, Suspended: x.Suspended,
	}
}

// OutboundLine is a message in flight to the client.
type OutboundLine struct {
	ID       uint16 `json:"id"`
	Message  uint64 `json:"message"`
	Rank     uint16 `json:"rank,omitempty"` // see store.Outbound
	Recorded bool   `json:"recorded"`       // the client has answered with PUBREC
}

// QueuedLine is a message in the queue of a session. The lines of one session are in queue order, but the lines of
// different sessions are interleaved.
type QueuedLine struct {
	Type            string       `json:"type"` // "queued"
	ClientID        string       `json:"client_id"`
	Session         uint64       `json:"session"`
	Message         uint64       `json:"message"`       // its number in the store, which is the same in all queues
	ID              uint16       `json:"id,omitempty"`  // its packet identifier
	Dup             bool         `json:"dup,omitempty"` // it may have been sent before a crash
	DeliveryQoS     packet.QoS   `json:"delivery_qos"`
	DeliveryRetain  bool         `json:"delivery_retain,omitempty"`
	Shared          bool         `json:"shared,omitempty"` // it matched a shared subscription
	Group           uint32       `json:"group,omitempty"`  // a checksum of that subscription
	SubscriptionIDs []uint32     `json:"subscription_ids,omitempty"`
	Stamp           *store.Stamp `json:"stamp,omitempty"` // if a forward gets the message, or it is tracked
	MessageLine
}

// RetainedLine is a retained message.
type RetainedLine struct {
	Type  string       `json:"type"`            // "retained"
	Stamp *store.Stamp `json:"stamp,omitempty"` // if the message is tracked
	MessageLine
}

// FaultLine is something that could not be read.
type FaultLine struct {
	Type string `json:"type"` // "fault"
	Fault
}

// FrameLine is the first or the last line of a full dump. Restore uses these lines to detect a truncated dump.
type FrameLine struct {
	Type string `json:"type"` // "begin" or "end"
}

// MessageLine is a message as it was published.
type MessageLine struct {
	Topic          string      `json:"topic"`
	QoS            packet.QoS  `json:"qos"`
	Retain         bool        `json:"retain,omitempty"`
	Received       string      `json:"received"`
	Expires        string      `json:"expires,omitempty"`
	PayloadFormat  byte        `json:"payload_format,omitempty"` // 1 if the publisher says that it is UTF-8
	ContentType    string      `json:"content_type,omitempty"`
	ResponseTopic  string      `json:"response_topic,omitempty"`
	Correlation    []byte      `json:"correlation_base64,omitzero"` // empty differs from absent
	UserProperties [][2]string `json:"user_properties,omitempty"`
	Size           int64       `json:"size"`                     // of topic and payload, in bytes
	Payload        *string     `json:"payload,omitempty"`        // if it is valid UTF-8
	PayloadBase64  []byte      `json:"payload_base64,omitempty"` // if it is not valid UTF-8
	// Made is the message itself, for Import. If it is set, all other fields except Topic are ignored.
	Made *packet.Publish `json:"-"`
}

// when converts a time in the records to wall clock time.
func (v *View) when(sec int64) string {
	return time.Unix(sec, 0).Add(v.ahead).UTC().Format(time.RFC3339)
}

func (v *View) messageLine(m *packet.Publish) MessageLine {
	p := m.Message()
	l := MessageLine{
		Topic: p.Topic, QoS: p.QoS, Retain: p.Retain, Received: v.when(int64(m.At)),
		PayloadFormat: p.PayloadFormat, ContentType: p.ContentType,
		ResponseTopic: p.ResponseTopic, Correlation: p.Correlation, Size: store.MessageSize(m),
	}
	if p.HasExpiry {
		l.Expires = v.when(int64(m.At) + int64(p.Expiry))
	}
	for _, u := range p.User {
		l.UserProperties = append(l.UserProperties, [2]string{u.Key, u.Value})
	}
	if utf8.Valid(p.Payload) {
		l.Payload = new(string(p.Payload))
	} else {
		l.PayloadBase64 = p.Payload
	}
	return l
}

// Dump yields the contents of the store: a SessionLine for each session, a TrackedLine and OutcomeLines for each
// tracked message, a QueuedLine for each queued message of each session, a RetainedLine for each retained message, a
// CatalogLine for each row of the catalog, and a FaultLine for each record that cannot be read. The dump continues
// after a damaged record.
func (v *View) Dump(ctx context.Context, parts Parts, yield func(line any) error) error {
	d := &dumper{View: v, ctx: ctx, parts: parts, yield: yield, reported: map[string]bool{}}
	err := d.run()
	return errors.Join(d.failed, err)
}

// dumper creates one dump.
type dumper struct {
	*View
	ctx      context.Context
	parts    Parts
	yield    func(line any) error
	salvaged bool
	reported map[string]bool // keys that have a FaultLine
	failed   error           // the error of yield for a FaultLine
}

func (d *dumper) run() error {
	for _, f := range d.lost {
		d.fault(f)
	}
	if d.damage != nil && len(d.lost) == 0 {
		d.fault(Fault{What: text(d.damage)})
	}
	if err := d.retry(func() error { return d.load(d.ctx, d.bad) }); err != nil {
		return err
	}
	if d.parts.Sessions {
		bad := func(key []byte, err error) {
			if !errors.Is(err, errNoTargets) { // reported by queueDumper
				d.bad(key, err)
			}
		}
		if err := d.retry(func() error { return d.count(d.ctx, bad) }); err != nil {
			return err
		}
		if err := d.all('s', d.session); err != nil {
			return err
		}
	}
	if d.parts.Sessions && d.parts.Queues && d.parts.ClientID == "" {
		if err := d.ledger(); err != nil {
			return err
		}
	}
	if d.parts.Queues {
		q := queueDumper{dumper: d, to: map[uint64][]addressee{}}
		if err := d.all('m', q.record); err != nil {
			return err
		}
		q.missing()
	}
	if d.parts.Catalog {
		if err := d.all(catalogdb.Prefix, d.catalog); err != nil {
			return err
		}
	}
	if !d.parts.Retained {
		return nil
	}
	return d.all('r', func(_, val []byte) error {
		m, err := parseMessage(val)
		if err != nil {
			return err
		}
		return d.emit(&RetainedLine{Type: "retained", Stamp: RetainedStamp(m), MessageLine: d.messageLine(m)})
	})
}

// RetainedStamp returns the stamp that a retained message keeps in another store, or nil. Only a tracked message keeps
// one, so that its later subscribers get outcomes.
func RetainedStamp(m *packet.Publish) *store.Stamp {
	if !store.IsTracked(m) {
		return nil
	}
	stamp, _ := store.ParseStamp(m.Note())
	stamp.Position = 0
	return &stamp
}

// yieldError is an error returned by yield. It ends the dump.
type yieldError struct{ error }

func (e yieldError) Unwrap() error { return e.error }

func (d *dumper) emit(line any) error {
	err := d.ctx.Err()
	if err == nil {
		err = d.yield(line)
	}
	if err != nil {
		return yieldError{err}
	}
	return nil
}

func (d *dumper) fault(f Fault) {
	d.failed = cmp.Or(d.failed, d.yield(&FaultLine{"fault", f}))
}

// bad yields a FaultLine for a record, unless there already is one.
func (d *dumper) bad(key []byte, err error) {
	if !d.reported[string(key)] {
		d.reported[string(key)] = true
		d.fault(Fault{Key: fmt.Sprintf("%x", key), Of: d.describe(key), What: text(err)})
	}
}

// retry calls f. If a table is damaged, it calls f again without the unreadable parts of the table.
func (d *dumper) retry(f func() error) error {
	err := f()
	var read *readError
	if !errors.As(err, &read) || d.salvaged {
		return err
	}
	d.salvaged = true
	if err := d.salvage(d.ctx, d.fault); err != nil {
		return errors.Join(read, err)
	}
	return f()
}

// all calls f for all records with a prefix, and continues after a record that f cannot read.
func (d *dumper) all(prefix byte, f func(key, val []byte) error) error {
	from := []byte{prefix}
	return d.retry(func() error {
		return eachRecord(d.db, between(from, []byte{prefix + 1}), func(key, val []byte) error {
			err := f(key, val)
			var read *readError
			var refused yieldError
			if errors.As(err, &read) || errors.As(err, &refused) {
				return err
			}
			if err != nil {
				d.bad(key, err)
			}
			from = append(append(from[:0], key...), 0)
			return d.failed
		})
	})
}

// session yields a session, provided that load could read its record.
func (d *dumper) session(key, val []byte) error {
	sid := sidOf(key)
	s := d.sessions[sid]
	if s == nil || (d.parts.ClientID != "" && s.id != d.parts.ClientID) {
		return nil
	}
	var q queue
	if _, err := q.parseRecord(val); err != nil {
		return err
	}
	l := &SessionLine{
		Type: "session", ClientID: s.id, Session: sid, Expiry: q.expiry, Subscriptions: []SubLine{}, Queued: s.n, QueuedBytes: s.bytes,
		LastID: s.ids.lastID,
	}
	if q.detached != 0 {
		l.Detached = d.when(int64(q.detached))
	}
	if w := q.will(); w != nil {
		l.Will = &WillLine{d.messageLine(w.Msg), w.Delay, q.armed(), w.Address, w.Listener, w.Granted}
	}
	for lsn, x := range s.out {
		if !s.done(lsn) {
			l.Outbound = append(l.Outbound, OutboundLine{ID: x.id, Message: lsn, Rank: x.rank, Recorded: x.recorded})
		}
	}
	slices.SortFunc(l.Outbound, func(a, b OutboundLine) int { return cmp.Compare(a.Message, b.Message) })
	err := eachRecord(d.db, ofSession('u', sid), func(key, val []byte) error {
		if isUserKey(key) {
			l.User = string(val)
			return nil
		}
		if isConnectionKey(key) {
			if c, err := store.ParseConnection(val); err != nil {
				d.bad(key, err)
			} else {
				l.Connection = (*ConnectionLine)(&c)
			}
			return nil
		}
		x, err := parseSub(key, val)
		if err != nil {
			d.bad(key, err)
			return nil
		}
		l.Subscriptions = append(l.Subscriptions, NewSubLine(x))
		return nil
	})
	if err != nil {
		return err
	}
	err = eachRecord(d.db, ofSession('d', sid), func(key, _ []byte) error {
		if len(key) != 11 {
			d.bad(key, errShort)
			return nil
		}
		l.Inbound = append(l.Inbound, idOf(key))
		return nil
	})
	if err != nil {
		return err
	}
	return d.emit(l)
}

// queueDumper yields the queued messages in the order in which they were stored.
type queueDumper struct {
	*dumper
	to     map[uint64][]addressee // receivers of the messages in the current group that have not been read yet
	end    uint64                 // the first number after the current group
	orphan bool                   // a message outside of any group was reported
}

// addressee is a session that a message is queued for.
type addressee struct {
	sid uint64
	deliveryOpts
}

func (q *queueDumper) record(key, val []byte) error {
	if len(key) != 10 {
		return errShort
	}
	lsn := sidOf(key)
	if key[9] == kindTargets {
		return q.targets(lsn, val)
	}
	if lsn >= q.end && !q.orphan {
		q.orphan = true
		return errNoTargets
	}
	to, ok := q.to[lsn]
	if !ok {
		return nil
	}
	m, err := parseMessage(val)
	if err != nil {
		delete(q.to, lsn)
		return err
	}
	text := q.messageLine(m)
	for _, a := range to {
		s := q.sessions[a.sid]
		l := &QueuedLine{
			Type: "queued", ClientID: s.id, Session: a.sid, Message: lsn, DeliveryQoS: a.qos,
			ID: cmp.Or(s.out[lsn].id, a.idAt(lsn)), Dup: a.qos == 1 && lsn <= s.ids.resendUpTo,
			DeliveryRetain: a.flags&store.Retain != 0, Shared: a.flags&store.Shared != 0, Group: a.group, MessageLine: text,
		}
		if stamp, ok := store.ParseStamp(m.Note()); ok {
			l.Stamp = &stamp
		}
		if a.subIDs != nil {
			l.SubscriptionIDs = *a.subIDs
		} else if a.subID != 0 {
			l.SubscriptionIDs = []uint32{a.subID}
		}
		if err := q.emit(l); err != nil {
			return err
		}
	}
	delete(q.to, lsn)
	return nil
}

// targets reads the receivers of the messages in the next group.
func (q *queueDumper) targets(first uint64, val []byte) error {
	q.missing()
	n, err := eachTarget(val, func(place uint64, _ uint32, sid uint64, h deliveryOpts) {
		if s := q.sessions[sid]; s != nil && !s.done(first+place) && (q.parts.ClientID == "" || s.id == q.parts.ClientID) {
			q.to[first+place] = append(q.to[first+place], addressee{sid, h})
		}
	})
	q.end = first + n
	q.orphan = err != nil
	return err
}

// missing reports the messages of the current group that were not found.
func (q *queueDumper) missing() {
	if len(q.to) == 0 {
		return
	}
	numbers := slices.Sorted(maps.Keys(q.to))
	q.fault(Fault{
		Of:   fmt.Sprintf("messages %d to %d", numbers[0], numbers[len(numbers)-1]),
		What: fmt.Sprintf("%d of them wait for sessions, and are missing", len(numbers)),
	})
	clear(q.to)
}
