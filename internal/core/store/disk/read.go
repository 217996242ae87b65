package disk

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Next never waits for the disk. Readers fetch the messages that it does not find in memory, in the order of the queue.
// They also read ahead, because a client that acknowledges one message after the other would otherwise need a database
// lookup for each. All sessions together read ahead at most readAhead bytes. Sessions share the copy of a large
// message, and Options.Reads may delay a read.

// readers is the number of goroutines that read messages.
const readers = 4

const (
	maxRead   = 64        // messages fetched at a time without reading ahead
	maxAhead  = 512       // messages fetched at a time when reading ahead
	readBytes = 256 << 10 // size of the messages fetched at a time
	readAhead = 16 << 20  // no reading ahead while more fetched bytes are not delivered yet
)

// fetched is a message read by a reader, or the error.
type fetched struct {
	lsn  uint64
	m    *packet.Publish
	err  error
	cost int32 // memory counted in Engine.ahead
}

// keep replaces the fetched messages of the session. The caller holds mu.
func (q *queue) keep(read []fetched) {
	for i := range q.w.read {
		q.e.ahead -= int64(q.w.read[i].cost)
	}
	for i := range read {
		if m := read[i].m; m != nil {
			read[i].cost = int32(cost(m))
			q.e.ahead += int64(read[i].cost)
		}
	}
	q.w.read = read
}

// passed discards the prefetched messages up to and including lsn. The caller holds mu.
func (q *queue) passed(lsn uint64) {
	w := q.w
	for len(w.read) > 0 && w.read[0].lsn <= lsn {
		q.e.ahead -= int64(w.read[0].cost)
		w.read[0] = fetched{}
		w.read = w.read[1:]
	}
}

// fetched returns the prefetched message numbered lsn, or nil.
func (w *window) fetched(lsn uint64) *fetched {
	for i := range w.read {
		if w.read[i].lsn == lsn {
			return &w.read[i]
		}
	}
	return nil
}

// ask requests the first n queued messages from a reader. The caller holds mu.
func (q *queue) ask(n int) {
	if w := q.ensureWindow(); w.reading == 0 {
		w.reading = min(n, maxRead)
		q.e.toRead = append(q.e.toRead, q)
		q.e.readsReady.Signal()
	}
}

// wanted returns the next queued messages that are not in the cache, and the size of those that have to be read. The
// other messages have the copy of another session. The caller holds mu.
func (q *queue) wanted() (want []fetched, unread int64) {
	b := q.wait.Load()
	if b == nil || q.sink() == nil {
		return nil, 0
	}
	limit := q.w.reading
	if q.e.ahead < q.e.o.Memory.Share(readAhead) {
		limit = maxAhead
	}
	left := q.e.o.Reads.Portion(readBytes)
	p := b.walk()
	for range min(limit, p.left) {
		r := p.next()
		size := q.e.wholeSize(r)
		left -= size
		if left < 0 && len(want) > 0 {
			break
		}
		if q.e.inMemory(r.lsn) != nil {
			continue
		}
		x := fetched{lsn: r.lsn, m: q.e.copies.Get(r.lsn, size)}
		if x.m == nil {
			unread += size
		}
		want = append(want, x)
	}
	return want, unread
}

// wholeSize returns the size of a stored message with its properties. The caller holds mu.
func (e *Engine) wholeSize(r ref) int64 { return int64(r.size) + int64(e.properties.of(r.lsn)) }

// askAgain repeats a request that Options.Reads has delayed.
func (q *queue) askAgain() {
	q.e.mu.Lock()
	defer q.e.mu.Unlock()
	q.e.toRead = append(q.e.toRead, q)
	q.e.readsReady.Signal()
}

func (e *Engine) readLoop() {
	for {
		e.mu.Lock()
		for len(e.toRead) == 0 && !e.closing {
			e.readsReady.Wait()
		}
		if e.closing {
			e.mu.Unlock()
			return
		}
		q := e.toRead[0]
		e.toRead[0] = nil
		e.toRead = e.toRead[1:]
		want, unread := q.wanted()
		e.mu.Unlock()

		if !e.o.Reads.Admit(unread, q.askAgain) {
			continue
		}
		want = readMessages(e.db, want)
		for i := range want {
			want[i].m = e.copies.Share(want[i].lsn, want[i].m)
		}

		e.mu.Lock()
		sink := q.sink()
		if w := q.w; w != nil {
			w.reading = 0
			if sink != nil {
				q.keep(want)
				w.ready = true
			}
			q.dropEmptyWindow()
		}
		e.mu.Unlock()
		if sink != nil {
			sink.Ready()
		}
	}
}

// readMessages reads the messages that want lacks. They must be ordered by number. It stops early if a file cannot be
// opened at the moment; the rest is requested again later.
func readMessages(from pebble.Reader, want []fetched) []fetched {
	if len(want) == 0 {
		return nil
	}
	it, err := from.NewIter(between(messageKey(want[0].lsn, kindMessage), messageKey(want[len(want)-1].lsn+1, kindTargets)))
	if err != nil {
		it = nil
	}
	var key [10]byte
	for i := range want {
		x := &want[i]
		if x.m != nil {
			continue
		}
		k := appendMessageKey(key[:0], x.lsn, kindMessage)
		if it != nil && it.SeekGE(k) && bytes.Equal(it.Key(), k) {
			if v, err := it.ValueAndErr(); err == nil {
				x.m, x.err = parseMessage(v)
				continue
			}
		}
		if x.m, x.err = readMessage(from, x.lsn); x.err != nil && isTemporary(x.err) {
			want = want[:i]
			break
		}
	}
	if it != nil {
		it.Close() //nolint:errcheck // errors were handled by readMessage
	}
	return want
}

// readMessage reads a message from the disk.
func readMessage(from pebble.Reader, lsn uint64) (*packet.Publish, error) {
	v, closer, err := from.Get(messageKey(lsn, kindMessage))
	if err != nil {
		return nil, err
	}
	m, err := parseMessage(v)
	return m, cmp.Or(err, closer.Close())
}

// sharedReads lets sessions share one copy of a message. It forgets its messages when they exceed limit bytes.
type sharedReads struct {
	db           pebble.Reader
	messages     map[uint64]*packet.Publish
	bytes, limit int64
}

func (r *sharedReads) read(lsn uint64) (*packet.Publish, error) {
	if m := r.messages[lsn]; m != nil {
		return m, nil
	}
	m, err := readMessage(r.db, lsn)
	if err != nil {
		return nil, err
	}
	if r.messages == nil || r.bytes > r.limit {
		r.messages = map[uint64]*packet.Publish{}
		r.bytes = 0
	}
	r.messages[lsn] = m
	r.bytes += int64(len(m.Bytes()))
	return m, nil
}

// Reload implements store.Reloader.
func (q *queue) Reload(lsns []uint64, done func(map[uint64]*packet.Publish, error), retry func()) (started bool) {
	e := q.e
	e.mu.Lock()
	if e.closing {
		e.mu.Unlock()
		done(nil, ErrClosed)
		return true
	}
	defer e.mu.Unlock()
	messages := make(map[uint64]*packet.Publish, len(lsns))
	var missing []uint64
	unread := int64(0)
	for _, lsn := range lsns {
		size := int64(0)
		if i := q.place(lsn); i >= 0 {
			size = e.wholeSize(q.w.handedOut[i].ref)
		}
		if m := cmp.Or(e.inMemory(lsn), e.copies.Get(lsn, size)); m != nil {
			messages[lsn] = m
		} else {
			missing = append(missing, lsn)
			unread += size
		}
	}
	if !e.o.Reads.Admit(unread, retry) {
		return false
	}
	e.users.Go(func() { done(messages, q.readInto(messages, missing)) })
	return true
}

// readInto reads messages from the disk, and logs the damaged ones.
func (q *queue) readInto(messages map[uint64]*packet.Publish, lsns []uint64) error {
	for _, lsn := range lsns {
		m, err := readMessage(q.e.db, lsn)
		switch {
		case err == nil:
			messages[lsn] = q.e.copies.Share(lsn, m)
		case isTemporary(err):
			return err
		default:
			q.logUnreadable(lsn, err)
		}
	}
	return nil
}

// Oldest implements store.Peeker.
func (e *Engine) Oldest(clientID string) *packet.Publish {
	e.mu.Lock()
	q := e.sessions.Get(clientID)
	if q == nil || e.closing || q.floor() > q.last {
		e.mu.Unlock()
		return nil
	}
	return q.readAndUnlock(q.floor())
}

// Preview implements store.Previewer.
func (q *queue) Preview(index int) (_ *packet.Publish, lsn uint64) {
	q.e.mu.Lock()
	b := q.wait.Load()
	if b == nil || q.e.closing || index >= b.n {
		q.e.mu.Unlock()
		return nil, 0
	}
	lsn = b.end
	for p := b.walk(); index >= 0; index-- {
		lsn = p.next().lsn
	}
	return q.readAndUnlock(lsn), lsn
}

// readAndUnlock returns the message lsn from memory or from the disk, or nil if it cannot be read. The caller holds mu,
// which is released before the disk is read.
func (q *queue) readAndUnlock(lsn uint64) *packet.Publish {
	e := q.e
	m := q.memory(lsn)
	e.users.Add(1)
	defer e.users.Done()
	e.mu.Unlock()
	if m == nil {
		m, _ = readMessage(e.db, lsn) // Next reports the error
	}
	return m
}

// unreadable reports that a queued message cannot be read from the disk.
func (q *queue) unreadable(lsn uint64, err error) {
	q.logUnreadable(lsn, err)
	q.e.dropped.Add(1)
	q.e.o.OnDrop(q.ClientID(), nil, store.Unreadable)
}

func (q *queue) logUnreadable(lsn uint64, err error) {
	q.e.log.Error("a queued message cannot be read", "client", q.ClientID(),
		"key", fmt.Sprintf("%x", messageKey(lsn, kindMessage)), "err", damaged(err, q.e.o.Dir))
}
