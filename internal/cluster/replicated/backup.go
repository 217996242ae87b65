package replicated

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
)

// The backup of a cluster has the same form as a single broker's store. The code in this file converts the database
// rows to the lines of a dump, and package disk builds the store from these lines. Only one message, and one page of
// each queue, is in memory at a time.

var (
	errNoState    = errors.New("the node has no state: it is new, or was copying that of another node")
	errIncomplete = errors.New("some messages are on their way to their queues")
)

// Dump yields the cluster's contents as lines for disk.Import. The dump includes everything that any node acknowledged
// before the call.
func (e *Engine) Dump(ctx context.Context, yield func(line any) error) (err error) {
	e.dumping.RLock() // after Close, the call below fails
	defer e.dumping.RUnlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(e.life, func() { cancel(context.Cause(e.life)) })()

	short, end := context.WithTimeout(ctx, callTime)
	defer end()
	// This record changes nothing. Once it is applied, so is everything that was committed before it.
	if err := e.call(short, record{kind: kindRelayed}); err != nil {
		return err
	}
	snapshot, err := e.completeSnapshot(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	if err := e.Available(); err != nil { // the snapshot may be part of a copy
		return err
	}
	return dump(ctx, snapshot, e.net.Name(), time.Now(), yield)
}

// completeSnapshot returns a database snapshot that is fit for a dump: every message that this node has applied so far
// has reached the queues of its subscribers.
func (e *Engine) completeSnapshot(ctx context.Context) (*pebble.Snapshot, error) {
	e.mu.Lock()
	position := e.state.Load().position
	serial := e.state.Load().serial
	e.mu.Unlock()
	for seen := uint64(0); ; {
		if saved := e.saved.Load(); saved >= position && saved != seen {
			seen = saved
			snapshot := e.snapshot()
			err := checkComplete(snapshot, serial)
			if err == nil {
				return snapshot, nil
			}
			if closing := snapshot.Close(); closing != nil || err != errIncomplete {
				return nil, errors.Join(err, closing)
			}
		}
		if clock.Sleep(ctx, tick) != nil {
			return nil, context.Cause(ctx)
		}
		if err := e.Available(); err != nil {
			return nil, err
		}
	}
}

// checkComplete returns errIncomplete if some messages in db have not reached their queues yet. There are two such
// cases. A broadcast whose serial is at most the given serial may still be pending. Or an ended session may still have
// to move messages to other members of a shared subscription.
func checkComplete(db pebble.Reader, serial uint64) error {
	head, err := readHead(db)
	if err != nil {
		return err
	} else if head.handsOn {
		return errIncomplete
	}
	return eachRowBetween(db, key(keyBroadcast, ""), key(keyBroadcast, "", serial+1), func(_, _ []byte) error { return errIncomplete })
}

// Extent says how much of the log the dump of a stopped node covers.
type Extent struct {
	Position uint64    // of its last block
	Time     time.Time // when that was written; zero: unknown
	LogFault error     // why blocks that the node may have stored are missing, or nil
}

// ReadLog reads the log files of a stopped node, and calls apply for each block after the given position.
type ReadLog func(after uint64, apply func(position uint64, block []byte) error) error

// DumpStopped yields the contents of a stopped node as lines for disk.Import. o.Dir must hold a copy of the node's
// database, because DumpStopped first applies the rest of the log to it.
func DumpStopped(ctx context.Context, o Options, node string, readLog ReadLog, yield func(line any) error) (x Extent, err error) {
	o.Logger = slog.New(slog.DiscardHandler)
	o.Now = clock.New().Now
	e := &Engine{o: o}
	e.life, e.stop = context.WithCancelCause(ctx)
	defer e.stop(errClosed)
	if err := e.openDatabase(); err != nil {
		return x, fmt.Errorf("open the state: %w", err)
	}
	e.catalog = catalog{Table: catalogdb.New(e.db), e: e}
	defer func() {
		e.saving.Wait()
		e.running.Wait()
		err = errors.Join(err, e.catalog.Close(), e.db.Close())
	}()
	head, err := readHead(e.db)
	if err != nil {
		return x, err
	}
	e.net = noNetwork{logID: head.logID}
	if err := e.load(); err != nil {
		return x, err
	}
	x.LogFault = readLog(head.position, e.apply)
	e.mu.Lock()
	e.state.Load().finishSteps()
	e.mu.Unlock()
	e.save(false)
	e.saving.Wait()
	if e.life.Err() != nil {
		return x, context.Cause(e.life)
	}
	st := e.state.Load()
	x.Position = st.position
	if st.wall != 0 {
		x.Time = time.UnixMilli(st.wall)
	} else if a := disk.ReadAnchor(cmp.Or(o.FS, vfs.Default), o.Dir); a.Time != 0 { // the log had no further block
		x.Time = time.UnixMilli(st.now + (a.Wall-a.Time)/1e6)
	}
	return x, dump(e.life, e.db, node, cmp.Or(x.Time, time.Now()), yield) // if the time is unknown, nothing expires early
}

// noNetwork is a stub Network that is just enough for an Engine to load its state. Its node name is empty, so the
// engine treats every block as coming from another node.
type noNetwork struct {
	Network
	logID string
}

func (n noNetwork) LogID() string { return n.logID }
func (noNetwork) Name() string    { return "" }

// readHead returns a state filled only from the head row of db. It does not check which cluster db belongs to.
func readHead(db pebble.Reader) (*state, error) {
	row, closer, err := db.Get(key(keyHead, ""))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, errNoState
	} else if err != nil {
		return nil, err
	}
	st := new(state)
	c := reader(row)
	c.format(&st.format)
	c.text(&st.logID)
	c = reader(row)
	c.head(st)
	return st, errors.Join(c.finish(), closer.Close())
}

// dumper holds the state of a dump in progress.
type dumper struct {
	ctx    context.Context
	yield  func(line any) error
	node   string
	loader loader
	offset int64 // the wall clock minus the cluster's time
	number uint64
	queues queueHeap

	subscriptions, pages, messages *pebble.Iterator
}

// dump yields the contents of a node's database. wall is the time of its last block.
func dump(ctx context.Context, db pebble.Reader, node string, wall time.Time, yield func(line any) error) (err error) {
	head, err := readHead(db)
	if err != nil {
		return err
	}
	d := &dumper{ctx: ctx, yield: yield, node: node, loader: loader{state: head, onlySerials: true}, offset: wall.UnixMilli() - head.now}
	for _, rows := range []**pebble.Iterator{&d.subscriptions, &d.pages, &d.messages} {
		if *rows, err = db.NewIter(nil); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, (*rows).Close()) }()
	}
	if err := d.ledger(db); err != nil {
		return err
	}
	if err := d.sessions(db); err != nil {
		return err
	}
	if err := d.mergeQueues(); err != nil {
		return err
	}
	if err := eachRowWith(db, string(keyRetained), d.retained); err != nil {
		return err
	}
	return eachRowWith(db, string(catalogdb.Prefix), func(key, value []byte) error {
		line, err := disk.NewCatalogLine(key, value)
		if err != nil {
			return err
		}
		return d.emit(line)
	})
}

func (d *dumper) emit(line any) error {
	if err := context.Cause(d.ctx); err != nil {
		return err
	}
	return d.yield(line)
}

// ledger yields the tracked messages and their outcomes.
func (d *dumper) ledger(db pebble.Reader) error {
	lines := disk.LedgerDumper{Yield: d.emit}
	if err := eachRowWith(db, string(keyLedger), func(k, value []byte) error { return lines.Add(k[1:], value) }); err != nil {
		return err
	}
	return lines.Flush()
}

func (d *dumper) second(at int64) int64 { return max(1, (at+d.offset)/1000) }

// message reads a message from the database, and converts its time of arrival to wall-clock time.
func (d *dumper) message(serial uint64) (*packet.Publish, error) {
	k := key(keyMessage, "", serial)
	if !d.messages.SeekGE(k) || !bytes.Equal(d.messages.Key(), k) {
		return nil, fmt.Errorf("message %d: %w", serial, store.ErrDamaged)
	}
	c := reader(d.messages.Value())
	m := new(message)
	c.message(m)
	if c.finish() != nil {
		return nil, fmt.Errorf("message %d: %w", serial, c.err)
	}
	m.publish.At = uint32(d.second(m.at))
	return m.publish, nil
}

// sessions yields all sessions. A will that is due is attached to its client's session. If the client has no session,
// the will gets a new session that ends as soon as the restored broker starts.
func (d *dumper) sessions(db pebble.Reader) error {
	due := &d.loader.wills
	err := eachRowWith(db, string(keyDueWill), d.loader.row)
	if err != nil {
		return err
	}
	err = eachRowWith(db, string(keySession), func(k, value []byte) error {
		c := reader(value)
		s := new(session)
		c.session(s, &d.loader)
		if c.finish() != nil || len(k) != 9 {
			return fmt.Errorf("session %x: %w", k, store.ErrDamaged)
		}
		s.number = binary.BigEndian.Uint64(k[1:])
		// If the session has a will of its own, that will comes from a CONNECT that has not been answered.
		if w := due.byClient[s.clientID]; w != nil && !s.ended {
			s.will = w.will
			due.remove(w)
		}
		return d.session(s)
	})
	for _, w := range due.inOrder {
		if err == nil && !w.ended {
			err = d.session(&w.session)
		}
	}
	return err
}

// session yields a session with its messages in flight. Its queue follows in mergeQueues.
func (d *dumper) session(s *session) error {
	switch {
	case s.ended:
		return nil
	case !s.isForward():
	case s.clientID == store.HistoryOf(d.node): // its queue has the messages that this node's history files lack
		s.clientID = store.HistoryID
	case s.clientID == store.HistoryID: // an older release has left it from the time before the cluster
		s.clientID = store.HistoryOf("")
	case strings.HasPrefix(s.clientID, store.HistoryOf("")) && s.clientID != store.HistoryOf(""): // of another node
		return nil
	}
	q := &queueCursor{clientID: s.clientID, resendBelow: s.resendBelow, nextPage: key(keyPage, "", s.number, 0)}
	if err := d.advance(q); err != nil {
		return err
	}
	if q.first.message != nil {
		d.queues = append(d.queues, q)
	} else if s.expiry == 0 && s.will == nil && len(s.inflight) == 0 { // it would end at the start, without a trace
		return nil
	}
	line, err := d.sessionLine(s)
	if err != nil {
		return err
	}
	out := s.outbounds()
	for i, o := range out {
		// Older releases also recorded the QoS 0 messages of forwards. They get no outbound line.
		if f := s.inflight[o.LSN]; o.PubrecSeen || f.qos > 0 {
			number := d.number + 1 + uint64(i)
			line.Outbound = append(line.Outbound, disk.OutboundLine{ID: o.ID, Message: number, Recorded: o.PubrecSeen})
		}
	}
	err = d.emit(line)
	for i := 0; i < len(out) && err == nil; i++ {
		err = d.inFlight(s.clientID, s.inflight[out[i].LSN].entry)
	}
	return err
}

func (d *dumper) sessionLine(s *session) (*disk.SessionLine, error) {
	line := &disk.SessionLine{ClientID: s.clientID, User: s.user, Expiry: s.expiry, Inbound: sortedKeys(s.inbound)}
	line.LastID = idBefore(s.queue.end())
	if s.node == nil {
		line.Detached = time.Unix(d.second(s.since), 0).UTC().Format(time.RFC3339)
	}
	if s.connection != (store.Connection{}) {
		line.Connection = (*disk.ConnectionLine)(&s.connection)
	}
	if w := s.will; w != nil {
		c := &s.connection
		w.Msg.At = uint32(d.second(s.since))
		line.Will = &disk.WillLine{
			MessageLine: disk.MessageLine{Made: w.Msg}, Delay: w.Delay, Armed: s.node == nil,
			Address: c.Address, Listener: c.Listener, Granted: c.Granted,
		}
	}
	prefix := key(keySubscription, "", s.number)
	for rows, ok := d.subscriptions, d.subscriptions.SeekGE(prefix); ok && bytes.HasPrefix(rows.Key(), prefix); ok = rows.Next() {
		c := reader(rows.Value())
		sub := store.Sub{}
		c.sub(&sub)
		if c.finish() != nil {
			return nil, fmt.Errorf("a subscription of %q: %w", s.clientID, c.err)
		}
		line.Subscriptions = append(line.Subscriptions, disk.NewSubLine(sub))
	}
	return line, d.subscriptions.Error()
}

// inFlight yields a message in flight. After the PUBREC a cluster keeps only the packet identifier. A single broker
// stores every identifier with a message, so inFlight then yields a placeholder, which is never sent.
func (d *dumper) inFlight(clientID string, e entry) (err error) {
	var p *packet.Publish
	if e.message != nil {
		p, err = d.message(e.message.serial)
	} else {
		e.deliveryOptions = &deliveryOptions{qos: packet.ExactlyOnce}
		p, err = packet.NewPublish(&packet.Message{Topic: "$received", QoS: e.qos}, uint32(d.second(d.loader.now)))
	}
	if err != nil {
		return err
	}
	d.number++
	return d.queued(clientID, p, *e.deliveryOptions, 0)
}

func (d *dumper) queued(clientID string, p *packet.Publish, o deliveryOptions, id uint16) error {
	line := &disk.QueuedLine{
		ClientID: clientID, Message: d.number, ID: id, Dup: o.flags&store.Resend != 0, MessageLine: disk.MessageLine{Made: p},
		DeliveryQoS: o.qos, DeliveryRetain: o.flags&store.Retain != 0, Shared: o.flags&store.Shared != 0,
	}
	if o.group > 0xFFFF { // without a tag, the topic decides; format 1 had shorter tags
		line.Group = o.group
	}
	if o.subIDs != nil {
		line.SubscriptionIDs = *o.subIDs
	} else if o.subID != 0 {
		line.SubscriptionIDs = []uint32{o.subID}
	}
	return d.emit(line)
}

// mergeQueues yields the messages of all queues, oldest first, so that a message for many sessions is stored once. Each
// queue keeps its order. If a queue holds an older message behind newer ones, as it may with a retained message, that
// message is stored again.
func (d *dumper) mergeQueues() (err error) {
	heap.Init(&d.queues)
	var p *packet.Publish
	for serial := uint64(0); len(d.queues) > 0; {
		q := d.queues[0]
		if q.first.message.serial != serial || q.number == d.number {
			serial = q.first.message.serial
			d.number++
			if p, err = d.message(serial); err != nil {
				return err
			}
		}
		q.number = d.number
		o := q.first.at(q.serial, q.resendBelow)
		if err := errors.Join(d.queued(q.clientID, p, o, o.packetID(q.serial)), d.advance(q)); err != nil {
			return err
		}
		if q.first.message == nil {
			heap.Pop(&d.queues)
		} else {
			heap.Fix(&d.queues, 0)
		}
	}
	return nil
}

// queueCursor is a place in the queue of a session.
type queueCursor struct {
	clientID    string
	first       entry  // it has no message at the end of the queue
	serial      uint64 // of first
	resendBelow uint64 // see session
	rest        []byte // the unread part of the current page
	nextPage    []byte // the lowest key that the next page can have
	number      uint64 // the message number of the previous entry in the dump
}

func (d *dumper) advance(q *queueCursor) error {
	q.first = (entry{})
	if len(q.rest) == 0 {
		if !d.pages.SeekGE(q.nextPage) || !bytes.HasPrefix(d.pages.Key(), q.nextPage[:9]) {
			return d.pages.Error()
		}
		q.rest = slices.Clone(d.pages.Value())
		q.nextPage = append(slices.Clone(d.pages.Key()), 0)
	}
	c := reader(q.rest)
	number(c, &q.serial)
	c.entry(&q.first, &d.loader)
	if c.err != nil {
		return fmt.Errorf("the queue of %q: %w", q.clientID, c.err)
	}
	q.rest = c.b
	return nil
}

// queueHeap implements heap.Interface. The queue with the oldest first message comes first.
type queueHeap []*queueCursor

func (h queueHeap) Len() int           { return len(h) }
func (h queueHeap) Less(i, j int) bool { return h[i].first.message.serial < h[j].first.message.serial }
func (h queueHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *queueHeap) Push(q any)        { *h = append(*h, q.(*queueCursor)) }

func (h *queueHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (d *dumper) retained(k, value []byte) error {
	serial, _ := binary.Uvarint(value) // after an error it is 0, which no message has
	p, err := d.message(serial)
	if err != nil {
		return err
	}
	stamp := disk.RetainedStamp(p)
	if !store.IsImported(p) {
		p = p.Keep(p.At) // without its stamp
	}
	return d.emit(&disk.RetainedLine{Stamp: stamp, MessageLine: disk.MessageLine{Topic: string(k[1:]), Made: p}})
}
