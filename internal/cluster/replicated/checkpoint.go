package replicated

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// Each database key begins with one of these bytes, which gives the type of the row. They are ordered so that a row
// refers only to rows that sort before it.
const (
	keyHead         = 'a' // the index follows
	keyApplied      = 'b' // the place of the catalog's last change; the rows of catalogdb follow
	keyGroup        = 'g' // + filter
	keyMessage      = 'm' // + serial
	keyBroadcast    = 'n' // + serial of its message
	keyLedger       = 'o' // + the key of a record of outcome.Ledger
	keyTracked      = 'p' // + serial of a tracked message
	keyRetained     = 'r' // + topic
	keySession      = 's' // + number
	keySubscription = 'u' // + number of the session + filter
	keyPage         = 'v' // + number of the session + number of the page
	keyDueWill      = 'w' // + number
	keyPart         = 'x' // + number of the record + number of the part + node
)

// pageSize is how many entries of a queue share a row.
const pageSize = 128

// ErrOtherCluster means that the state of this node was not made from the log that the other nodes have.
var ErrOtherCluster = errors.New("it belongs to another cluster")

func key(prefix byte, name string, numbers ...uint64) []byte {
	k := append(make([]byte, 0, 1+8*len(numbers)+len(name)), prefix)
	for _, n := range numbers {
		k = binary.BigEndian.AppendUint64(k, n)
	}
	return append(k, name...)
}

// unsaved lists the parts of the state that have changed since the last checkpoint. A message that is both queued and
// delivered between two checkpoints is never written.
type unsaved struct {
	messages         []*message
	bytes            int64 // size of the new messages that are still needed
	sessions         []*session
	broadcasts       []uint64 // by the serials of their messages
	tracked          []uint64 // the serials of tracked messages that are new or gone
	others           int      // counts subscriptions, and saved messages that are not needed any more
	wills            []*dueWill
	groups, retained map[string]struct{}
	parts            map[string][]byte // the values of rows by their keys; nil deletes a row
}

// sessionChanges lists the subscriptions and queue pages of a session that have changed since the last checkpoint. The
// lists may contain duplicates.
type sessionChanges struct {
	filters []string
	pages   []uint64
}

func newUnsaved() unsaved {
	return unsaved{groups: map[string]struct{}{}, retained: map[string]struct{}{}}
}

// changes estimates the work of the checkpoint, apart from the new messages.
func (u *unsaved) changes() int { return len(u.sessions) + len(u.retained) + u.others }

func (u *unsaved) session(s *session) *sessionChanges {
	if s.changes == nil {
		s.changes = new(sessionChanges)
		u.sessions = append(u.sessions, s)
	}
	return s.changes
}

func (u *unsaved) subscription(s *session, filter string) {
	c := u.session(s)
	c.filters = append(c.filters, filter)
	u.others++
}

func (u *unsaved) entry(s *session, serial uint64) {
	c := u.session(s)
	if recent := c.pages[max(0, len(c.pages)-2):]; !slices.Contains(recent, serial/pageSize) { // a queue has two ends
		c.pages = append(c.pages, serial/pageSize)
	}
}

// checkpoint reports what must be saved since the last checkpoint. It calls write for each changed row; an empty value
// means that the row is deleted. Nodes at the same log position end up with the same rows, no matter when they made
// their checkpoints.
//
// The callback stored is called for each message that is new in the database, has changed, may be evicted from memory,
// or is no longer needed. If the message is no longer needed, the callback must delete its row. If the message has
// changed but is not in memory, the callback must rewrite its row.
func (st *state) checkpoint(write func(key, value []byte), stored func(*message)) {
	c := new(codec)
	row := func(key []byte) {
		write(key, c.b)
		c.b = c.b[:0]
	}
	c.head(st)
	row(key(keyHead, ""))
	for name := range st.unsaved.groups {
		if g := st.groups[name]; g != nil {
			c.group(st, g)
		}
		row(key(keyGroup, name))
	}
	for _, m := range st.unsaved.messages {
		if m == nil || (!m.saved && m.references == 0) {
			continue
		}
		if m.references > 0 && m.publish != nil && (!m.saved || m.changed) {
			c.message(m)
			row(key(keyMessage, "", m.serial))
		}
		stored(m)
		m.saved = m.references > 0
		m.changed = false
	}
	for _, serial := range st.unsaved.broadcasts {
		if i, found := slices.BinarySearchFunc(st.broadcasts, serial, bySerial); found {
			c.broadcast(st.broadcasts[i], nil)
		}
		row(key(keyBroadcast, "", serial))
	}
	for name := range st.unsaved.retained {
		if m := st.retained[name]; m != nil {
			number(c, &m.serial)
		}
		row(key(keyRetained, name))
	}
	for _, s := range st.unsaved.sessions {
		if !s.isGone() {
			c.session(s, nil)
		}
		row(key(keySession, "", s.number))
		for _, filter := range s.changes.filters {
			if sub := cmp.Or(s.subs.get(filter), s.suspended[filter]); sub.Filter != "" {
				c.sub(&sub)
			}
			row(key(keySubscription, filter, s.number))
		}
		slices.Sort(s.changes.pages)
		for _, page := range slices.Compact(s.changes.pages) {
			c.writePage(&s.queue, page)
			row(key(keyPage, "", s.number, page))
		}
	}
	for _, w := range st.unsaved.wills {
		if !w.ended {
			c.session(&w.session, nil)
		}
		row(key(keyDueWill, "", w.number))
	}
	for key, part := range st.unsaved.parts {
		write([]byte(key), part)
	}
	st.saveOutcomes(write)
	st.markSaved()
}

func (st *state) markSaved() {
	for _, s := range st.unsaved.sessions {
		s.changes = nil
	}
	st.unsaved = newUnsaved()
}

func (c *codec) head(st *state) {
	c.format(&st.format)
	logID := st.logID
	c.text(&logID)
	if logID != st.logID {
		c.fail(ErrOtherCluster)
	}
	number(c, &st.position)
	number(c, &st.now)
	number(c, &st.uptime)
	number(c, &st.serial)
	c.rules(&st.rules)
	if st.negotiatesRules() {
		number(c, &st.stage)
	}
	for i := range c.length(len(st.nodes)) {
		var n *node
		if c.reading {
			n = st.addNode(string(c.bytes(nil)))
		} else {
			n = st.nodes[i]
			c.text(&n.name)
		}
		number(c, &n.incarnation)
		number(c, &n.former)
		number(c, &n.lastBlock)
		number(c, &n.heard)
		if st.defersDeadlines() {
			number(c, &n.releaseUpTo)
		}
		number(c, &n.saved)
		c.flag(&n.up)
		if st.countsMissedTime() {
			number(c, &n.missed)
		}
		if st.negotiatesRules() && c.present(n.wants != nil) {
			c.rules(pointee(c, &n.wants))
		}
	}
	if c.more(st.worksInSteps()) {
		c.steps(&st.steps)
	}
	if st.hasBurstCapacity() {
		c.bursts(st)
	}
	if c.more(st.tracksMessages()) {
		number(c, &st.promised)
		number(c, &st.lastWall)
	}
}

func (c *codec) message(m *message) {
	number(c, &m.at)
	c.publish(&m.publish)
	if c.reading && c.err == nil {
		m.set(m.publish)
	}
	c.forbiddenOf(m)
}

func (c *codec) forbiddenOf(m *message) {
	if c.more(m.forbidden != nil) {
		list(c, pointee(c, &m.forbidden), number)
	}
}

func (c *codec) group(st *state, g *group) {
	number(c, &g.turn)
	if c.more(st.unsettled[g.name] != nil) && c.present(true) && c.reading {
		put(&st.unsettled, g.name, g)
	}
}

// session writes or reads the row of a session. l is used only for reading.
func (c *codec) session(s *session, l *loader) {
	c.text(&s.clientID)
	c.text(&s.user)
	number(c, &s.expiry)
	number(c, &s.since)
	number(c, &s.claimed)
	c.will(&s.will)
	number(c, &s.epoch)
	if s.epoch != 0 {
		if !c.reading {
			c.text(&s.node.name)
		} else if s.node = l.node(string(c.bytes(nil))); s.node == nil {
			c.fail(store.ErrDamaged)
		}
		c.connection(&s.connection)
	}
	number(c, &s.queue.first)
	length := uint32(len(s.queue.entries))
	number(c, &length)
	if c.reading && length > 0 {
		s.queue.entries = make([]entry, length)
	}
	list(c, new(sortedKeys(s.inbound)), func(c *codec, id *uint16) {
		number(c, id)
		if c.reading {
			put(&s.inbound, *id, struct{}{})
		}
	})
	list(c, new(sortedKeys(s.inflight)), func(c *codec, serial *uint64) {
		number(c, serial)
		f := s.inflight[*serial]
		both := uint32(f.rank)<<16 | uint32(f.id) // the rank is 0 before format 7
		number(c, &both)
		if c.present(f.message != nil) {
			c.entry(&f.entry, l)
		}
		if c.reading {
			f.rank = uint16(both >> 16)
			f.id = uint16(both)
			put(&s.inflight, *serial, f)
		}
	})
	uncertain := s.resendBelow > s.queue.first
	inFormat14 := s.unsettledDrops > 0 || s.quota != nil
	inSteps := s.ended || s.caughtUp != 0 || inFormat14 // from format 7 on
	// An optional field must be written if any later field is.
	needsConnection := hasDetails(&s.connection) || (s.epoch == 0 && s.connection != store.Connection{})
	if c.more(needsConnection || uncertain || inSteps) {
		c.wholeConnection(&s.connection)
	}
	if c.more(uncertain || inSteps) {
		resendBelow := s.resendBelow
		if !uncertain { // a node that has loaded the session no longer knows it
			resendBelow = 0
		}
		number(c, &resendBelow)
		if c.reading {
			s.resendBelow = resendBelow
		}
	}
	if c.more(inSteps) {
		c.flag(new(bool)) // unused
		number(c, &s.caughtUp)
		c.flag(&s.ended)
	}
	if s.ended {
		former := pointee(c, &s.former)
		list(c, &former.remaining, (*codec).text)
		list(c, &former.ended, number)
	}
	if c.more(inFormat14) {
		number(c, &s.unsettledDrops)
	}
	if c.more(s.quota != nil) {
		c.quota(pointee(c, &s.quota))
	}
}

func (c *codec) entry(e *entry, l *loader) {
	if !c.reading {
		number(c, &e.message.serial)
		c.options(e.deliveryOptions)
		return
	}
	var o deliveryOptions
	e.message = l.readReference(c)
	c.options(&o)
	e.deliveryOptions = l.options.of(o)
}

// writePage encodes one page of a queue. Each entry follows its serial, in the format of codec.entry. A checkpoint can
// have millions of entries, and most have the same options as the previous entry, so the encoded options are reused.
func (c *codec) writePage(q *queue, page uint64) {
	var last *deliveryOptions
	var options []byte
	b := c.b
	for serial := max(page*pageSize, q.first); serial < min((page+1)*pageSize, q.end()); serial++ {
		e := &q.entries[serial-q.first]
		if e.message == nil {
			continue
		}
		b = binary.AppendUvarint(binary.AppendUvarint(b, serial), e.message.serial)
		if e.deliveryOptions == last {
			b = append(b, options...)
			continue
		}
		c.b = b
		c.options(e.deliveryOptions)
		options = c.b[len(b):]
		b = c.b
		last = e.deliveryOptions
	}
	c.b = b
}

// loader builds a state from the rows of the database, which it must be given in key order.
type loader struct {
	*state
	messages []loaded
	sorted   bool // by serial
	next     int  // the index in messages that readReference tries first

	onlySerials bool // readReference returns stubs that have only a serial; see dump
}

type loaded struct {
	serial uint64
	*message
}

func (l *loader) add(m *message) {
	l.messages = append(l.messages, loaded{m.serial, m})
	l.sorted = false
}

func (l *loader) row(key, value []byte) error {
	c := reader(value)
	var id uint64
	if len(key) > 8 {
		id = binary.BigEndian.Uint64(key[1:])
	}
	switch key[0] {
	case keyHead:
		c.head(l.state)
	case keyGroup:
		f, err := topic.ParseFilter(string(key[1:]))
		if err != nil {
			return err
		}
		c.group(l.state, l.group(string(key[1:]), f))
	case keyMessage:
		m := &message{serial: id, saved: true}
		c.message(m)
		l.add(m)
	case keyBroadcast:
		b := new(broadcast)
		c.broadcast(b, l)
		if c.err == nil {
			b.topic = b.message.topic()
			l.broadcasts = append(l.broadcasts, b)
		}
	case keyLedger:
		if l.ledger.Load(key[1:], value) != nil {
			return store.ErrDamaged
		}
		return nil
	case keyTracked:
		if len(value) != len(outcome.ID{}) {
			return store.ErrDamaged
		}
		put(&l.tracked, id, outcome.ID(value))
		return nil
	case keyRetained:
		m := l.readReference(c)
		if m == nil || m.publish == nil {
			return store.ErrDamaged
		}
		l.retained[string(key[1:])] = m
		m.retained = true
		l.retainedIndex.SetRetained(m.publish)
	case keySession:
		s := &session{number: id}
		c.session(s, l)
		l.addSession(s)
		switch {
		case s.ended:
			l.ending = append(l.ending, s)
		case s.epoch != 0:
			l.byEpoch[s.epoch] = s
		default:
			l.schedule(s)
		}
	case keyDueWill:
		w := &dueWill{session: session{number: id}}
		c.session(&w.session, l)
		l.wills.add(w)
	case keyPart:
		return l.readPart(key, value)
	case keySubscription, keyPage:
		i, found := slices.BinarySearchFunc(l.byNumber, id, byNumber)
		if !found {
			return store.ErrDamaged
		}
		if key[0] == keyPage {
			l.readPage(c, l.byNumber[i])
			break
		}
		var sub store.Sub
		c.sub(&sub)
		l.addSubscription(l.byNumber[i], sub)
	}
	return c.finish()
}

func (l *loader) readReference(c *codec) *message {
	var serial uint64
	number(c, &serial)
	if l.onlySerials {
		return &message{serial: serial}
	}
	if !l.sorted {
		slices.SortFunc(l.messages, func(a, b loaded) int { return cmp.Compare(a.serial, b.serial) })
		l.sorted = true
	}
	i := l.next
	found := l.next < len(l.messages) && l.messages[l.next].serial == serial
	if !found {
		i, found = slices.BinarySearchFunc(l.messages, serial, func(x loaded, serial uint64) int { return cmp.Compare(x.serial, serial) })
	}
	if !found {
		c.fail(store.ErrDamaged)
		return nil
	}
	m := l.messages[i].message
	l.next = i + 1
	m.references++
	if m.references == 1 {
		l.stored++
	}
	return m
}

func (l *loader) readPage(c *codec, s *session) {
	for q := &s.queue; len(c.b) > 0; {
		var serial uint64
		var e entry
		number(c, &serial)
		c.entry(&e, l)
		if c.err != nil || serial < q.first || serial >= q.end() {
			c.fail(store.ErrDamaged)
			return
		}
		q.entries[serial-q.first] = e
		l.count(s, +1, &e)
	}
}

func (l *loader) finish() *state {
	l.retainedIndex.LimitRetained(l.rules.MaxRetained, l.rules.MaxRetainedBytes)
	l.ledger.Loaded()
	l.markSaved()
	return l.state
}
