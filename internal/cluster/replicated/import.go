package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// importers is how many sessions are imported concurrently. Concurrency lets the records of many sessions share one
// block of the log.
const importers = 64

// Import adds the sessions, retained messages and outcomes of a single broker's store to the cluster, and empties the
// queues of that store. now is the store's time in Unix seconds. Existing data in the cluster is not overwritten, so an
// interrupted import can be repeated with a fresh copy of the store. skipped lists the client identifiers that already
// had a session.
func (e *Engine) Import(ctx context.Context, from store.Engine, now int64) (skipped []string, err error) {
	if !e.IsOpen() { // the data fits the rules of its broker
		if err := e.call(ctx, record{kind: kindImposeRules, rules: new(e.o.Rules)}); err != nil {
			return nil, err
		}
	}
	if err := e.CheckImportSize(from.Stats()); err != nil {
		return nil, err
	}
	var sessions []store.StoredSession
	err = from.Recover(func(s *store.StoredSession) bool {
		sessions = append(sessions, *s)
		return true
	})
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(sessions, isLeaf); i >= 0 {
		if err := CheckImportOf(&sessions[i]); err != nil {
			return nil, err
		}
		sessions = slices.Delete(sessions, i, i+1)
	}
	x := &importer{e: e, ctx: ctx, from: from, now: now}
	held, err := x.holdRows()
	if err != nil {
		return nil, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var all sync.WaitGroup
	existing := make([]string, len(sessions))
	epochs := make([]uint64, len(sessions)) // set for the sessions that detach last
	for first := range importers {
		all.Go(func() {
			for i := first; i < len(sessions) && ctx.Err() == nil; i += importers {
				x := &importer{e: e, ctx: ctx, from: from, now: now}
				if err := x.session(&sessions[i]); err == errSessionExists {
					existing[i] = sessions[i].ClientID
				} else if err != nil {
					fail(fmt.Errorf("session of %q: %w", sessions[i].ClientID, err))
				} else if x.sendsAtDetach(&sessions[i]) {
					epochs[i] = x.epoch
				}
			}
		})
	}
	if err := (&importer{e: e, ctx: ctx, from: from, now: now}).retained(""); err != nil {
		fail(err)
	}
	all.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for i, detached := 0, 0; i < len(sessions); i++ {
		if x.epoch = epochs[i]; x.epoch != 0 {
			detached++
			x.detach(&sessions[i], detached%importers == 0)
		}
	}
	x.epoch = 0
	// After the sessions, which may have to learn that clients are offline. x keeps the error.
	_ = x.retained(store.AllPresence)
	skipped = slices.DeleteFunc(existing, func(id string) bool { return id == "" })
	x.completeLedger(held, skipped)
	x.add(record{kind: kindRelayed}, true) // changes nothing, but waits for all earlier records
	return skipped, x.err
}

// CheckImportSize returns an error if the rules of the cluster have no room for the messages of a single broker.
func (e *Engine) CheckImportSize(s store.Stats) error {
	rules, _ := e.Rules()
	if s.Queued > 0 && rules.Queue.Over(int64(s.Queued-1), s.QueuedBytes, 0) {
		return fmt.Errorf("its queues have %d messages of %d bytes: raise queue.total_messages or queue.total_bytes on all nodes",
			s.Queued, s.QueuedBytes)
	}
	if rules.TooManyRetained(s) {
		return fmt.Errorf("it has %d retained messages of %d bytes: raise limits.memory or the limits in section retain on all nodes",
			s.Retained, s.WholeRetained())
	}
	return nil
}

// CheckImportOf returns an error if s is a leaf broker's upstream queue and still holds messages. They could not be
// sent after the import, because a cluster node cannot act as a leaf.
func CheckImportOf(s *store.StoredSession) error {
	if isLeaf(*s) && s.Messages() > 0 {
		return errors.New("it has messages from its time as a leaf: start it as a leaf to forward them, " +
			"or start it alone and run `myelin ctl client remove '" + store.LeafID + "'`")
	}
	return nil
}

func isLeaf(s store.StoredSession) bool { return s.ClientID == store.LeafID && isForward(s) }

func isForward(s store.StoredSession) bool { return s.Connection.MaxQueued > 0 }

// ImportCatalog copies the records of a single broker's catalog to the cluster. It skips keys that already exist in the
// cluster.
func (e *Engine) ImportCatalog(ctx context.Context, from store.Catalog) error {
	var failed error
	err := from.Follow("", func(records []store.Record) {
		if failed != nil {
			return
		}
		for failed = store.ErrStale; errors.Is(failed, store.ErrStale); {
			failed = e.importRecords(ctx, records)
		}
	})
	return errors.Join(err, failed)
}

func (e *Engine) importRecords(ctx context.Context, records []store.Record) error {
	var c store.Change
	for _, r := range records {
		has, err := e.catalog.Get(r.Key)
		if err != nil {
			return err
		}
		if has.Version == 0 {
			c.Edits = append(c.Edits, store.Edit{Key: r.Key, Value: r.Value})
		}
	}
	if len(c.Edits) == 0 {
		return nil
	}
	_, err := e.catalog.Change(ctx, c)
	return err
}

// importer writes the records of an import to the log, and periodically waits until they are applied. After an error it
// writes nothing more.
type importer struct {
	e      *Engine
	ctx    context.Context
	from   store.Engine
	now    int64
	epoch  uint64
	stamps bool // the messages keep their stamps
	bytes  int  // since it last waited
	err    error
}

func (x *importer) add(r record, wait bool) {
	r.epoch = x.epoch
	if r.msg != nil {
		r.age = x.age(int64(r.msg.At))
		x.bytes += len(r.msg.Bytes())
		r.msg = x.restamped(r.msg)
	}
	switch {
	case x.err != nil:
	case wait || x.bytes >= fullBlock:
		x.bytes = 0
		x.err = x.e.call(x.ctx, r)
	default:
		x.err = x.e.writer.add(r, nil, 0)
	}
}

// restamped returns a message with as much of its stamp as the cluster needs. Without outcomes, that is nothing that an
// older node could not read.
func (x *importer) restamped(m *packet.Publish) *packet.Publish {
	stamp, hasStamp := store.ParseStamp(m.Note())
	switch isTracked := store.IsTracked(m); {
	case !hasStamp, store.IsImported(m), x.stamps && !isTracked, isTracked && x.from.Ledger().Knows(stamp.ID):
		return m
	case x.stamps:
		stamp.ID = outcome.ID{}
		return stamp.On(m)
	}
	return m.Keep(m.At)
}

func (x *importer) age(second int64) int64 { return 1000 * max(0, x.now-second) }

func (x *importer) message(d store.Delivery) {
	o := deliveryOptions{subIDs: d.SubIDs, subID: d.SubID, qos: d.QoS, flags: d.Flags &^ store.Resend, group: d.Group}
	if d.Flags&store.Resend != 0 {
		o.id = d.ID
		o.flags = d.Flags
	}
	x.add(record{kind: kindImportMessage, msg: store.Pinned(d.Msg, d.LSN), options: o}, false)
}

func (x *importer) retained(filter string) error {
	var last *packet.Publish
	for c, more := x.from.Retained(filter), true; more && x.err == nil; {
		more = c.Next(1024, func(_ string, m *packet.Publish) bool {
			if last != nil {
				x.add(record{kind: kindImportRetained, msg: last}, false)
			}
			last = m
			return true
		})
	}
	if last != nil {
		x.add(record{kind: kindImportRetained, msg: last}, true)
	}
	return x.err
}

// session imports one session. Its expiry is set last, so a partly imported session ends if this node fails.
func (x *importer) session(s *store.StoredSession) error {
	sink := newBlockingSink()
	c := &claim{e: x.e, sink: sink, request: store.ClaimRequest{ClientID: s.ClientID, User: s.User, Connection: s.Connection}}
	if s.ClientID == store.HistoryID && isForward(*s) { // the files of the history stay on this node, and so does its queue
		c.request.ClientID = store.HistoryOf(x.e.net.Name())
	}
	if s.WillArmed {
		c.request.Will = s.Will
	}
	if c.request.Will != nil && s.Connection == (store.Connection{}) {
		c.request.Connection = s.WillConnection()
	}
	c.propose(claimIfNew)
	if err := x.e.await(x.ctx, sink.claimed); err != nil {
		return err
	}
	x.epoch = c.handle.epoch
	x.stamps = isForward(*s)
	for _, id := range s.Inbound {
		x.add(record{kind: kindImportInbound, id: id}, false)
	}
	x.add(record{kind: kindImportLastID, id: s.LastID}, false)
	next := uint64(s.LastID)
	for _, o := range s.Out {
		serial := importedSerial(o.ID)
		if o.Delivery.Msg != nil {
			x.message(o.Delivery)
			serial = next
			next++
		}
		x.add(record{kind: kindSent, serial: serial, id: o.ID, options: deliveryOptions{qos: 2}}, false)
	}
	if err := x.queue(s); err != nil {
		return errors.Join(x.err, err)
	}
	later := x.sendsAtDetach(s)
	x.add(record{kind: kindSubscribe, subs: s.Subs}, later)
	if !later {
		x.detach(s, true)
	}
	return x.err
}

// sendsAtDetach reports whether detaching s may send messages to other sessions: its will, or the shared messages of an
// expired session. Such a session must be detached only after all sessions have been imported.
func (x *importer) sendsAtDetach(s *store.StoredSession) bool {
	return s.WillArmed || (s.HasShared && s.Detached+int64(s.Expiry) <= x.now)
}

func (x *importer) detach(s *store.StoredSession, wait bool) {
	x.add(record{kind: kindDetach, expiry: s.Expiry, armed: true, age: x.age(s.Detached)}, wait)
}

func (x *importer) queue(s *store.StoredSession) error {
	if n, _ := s.Session.Queued(); n == 0 {
		return nil
	}
	sink := newBlockingSink()
	x.from.Claim(store.ClaimRequest{ClientID: s.ClientID, Expiry: s.Expiry}, sink)
	err := x.e.await(x.ctx, sink.claimed)
	for buf := make([]store.Delivery, 64); err == nil && x.err == nil; {
		n, more := s.Session.Next(buf, uint32(x.now))
		for _, d := range buf[:n] {
			x.message(d)
			s.Session.Ack(d.LSN)
		}
		if left, _ := s.Session.Queued(); left == 0 {
			break
		} else if !more { // they are being read from the disk
			err = x.e.await(x.ctx, sink.ready)
		}
	}
	return err
}

// blockingSink is a store.ClusterSink that signals its events on channels, so that a goroutine can wait for them.
type blockingSink struct{ claimed, ready chan error }

func newBlockingSink() *blockingSink { return &blockingSink{make(chan error, 1), make(chan error, 1)} }

func (s *blockingSink) Claimed(_ store.Session, _ *store.State, err error) { s.claimed <- err }

func (s *blockingSink) Ready() {
	select {
	case s.ready <- nil:
	default:
	}
}

// Evict does nothing. If another connection takes over the session, the sink's user finds out when its next log record
// fails.
func (s *blockingSink) Evict() {}

func (s *blockingSink) HungUp() bool { return false }
