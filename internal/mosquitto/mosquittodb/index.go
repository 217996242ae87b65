package mosquittodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// index describes the contents of a file, without topics and payloads.
type index struct {
	f        *file
	messages []place // by identifier
	sessions []*session
	byID     map[string]*session
	retained []uint64 // identifiers of messages
	unknown  int      // records of unknown kinds
	lost     int      // deliveries and subscriptions of clients without a session
	damage   DamageError
	gap      bool // records of any kind may be missing
	skipped  bool // the record of a client may be missing before the next one
}

// place is the position of a message.
type place struct {
	id      uint64
	at      int64 // offset
	expired bool
}

// session is a client's session in the file.
type session struct {
	id     string
	user   string
	port   int   // of its listener; 0: unknown
	stale  bool  // user belongs to another client, and this one had none
	unsure bool  // user may belong to another client, or the file has no users
	ends   int64 // when it expires, in Unix seconds; 0: never, or its client was connected
	expiry uint32
	subs   []int64    // offsets of its subscriptions
	held   []delivery // from the client, see delivery.held
	out    []delivery // in their order

	bridge            *Bridge // that takes over the session, or nil
	isOfUnknownBridge bool
}

// scan reads the whole file once, checks each record, and returns an index that also lists any damage. The parameter
// now is the current time in Unix seconds. The parameter received is the arrival time to assume for a message if the
// file records none.
func scan(ctx context.Context, f *file, now, received int64) (*index, error) {
	x := &index{f: f, byID: map[string]*session{}}
	for at := int64(headSize); at < f.size; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		r := f.record(at, sequential)
		if r.err == nil {
			x.add(r, now, received)
		}
		next := at + recordHead + int64(len(r.body))
		err := r.err
		if fault, ok := errors.AsType[*Fault](err); ok {
			x.damage.add(fault)
			next, err = x.skipDamage(ctx, at, next)
		}
		if err != nil {
			return nil, err
		}
		at = next
	}
	slices.SortStableFunc(x.messages, func(a, b place) int { return cmp.Compare(a.id, b.id) })
	for i := 1; i < len(x.messages); i++ {
		if x.messages[i].id == x.messages[i-1].id {
			x.damage.add(&Fault{x.messages[i].at, fmt.Sprintf("two messages have the identifier %d", x.messages[i].id)})
		}
	}
	x.messages = slices.CompactFunc(x.messages, func(a, b place) bool { return a.id == b.id })
	return x, nil
}

// skipDamage returns the offset at which to continue after a damaged record. The two offset arguments are the start of
// that record and the end that its header claims. If the claimed end is plausible, it is returned. Otherwise skipDamage
// searches for the next record.
func (x *index) skipDamage(ctx context.Context, at, next int64) (int64, error) {
	x.skipped = true
	if next > at+recordHead {
		if next == x.f.size {
			return next, nil
		}
		if _, ok, err := x.f.plausible(next); ok || err != nil {
			return next, err
		}
	}
	x.gap = true
	return x.f.resume(ctx, at+1)
}

func (x *index) addSession(s *session) {
	if n := len(x.sessions); n > 0 && x.sessions[n-1].stale && !s.stale { // here, too, the same name may belong to another client
		s.unsure = s.user != "" && s.user == x.sessions[n-1].user
	}
	previousUnknown := x.skipped && s.user != "" && !s.stale // the name may be left over from the skipped record
	s.unsure = s.unsure || x.f.version < 6 || previousUnknown
	x.skipped = false
	x.sessions = append(x.sessions, s)
	x.byID[s.id] = s
}

// add adds a record to the index, or sets its error.
func (x *index) add(r *record, now, received int64) {
	switch r.kind {
	case kindConfig:
		if size := r.fixed(configSize)[9]; size != 8 {
			r.fail("identifiers have %d bytes instead of 8", size)
		}
	case kindMessage:
		if _, _, expires, err := r.message(received); err == nil {
			x.skipped = false // clients follow all messages
			x.messages = append(x.messages, place{id(r.body), r.at, expires > 0 && expires <= now})
		}
	case kindDelivery:
		client, d, out, err := r.delivery()
		switch s := x.byID[client]; {
		case err != nil:
		case s == nil:
			x.lost++
		case out:
			s.out = append(s.out, d)
		case d.held():
			s.held = append(s.held, d)
		}
	case kindRetained:
		if b := r.fixed(retainedSize); r.err == nil {
			x.retained = append(x.retained, id(b))
		}
	case kindSubscription:
		sub, err := r.subscription()
		switch s := x.byID[sub.client]; {
		case err != nil:
		case s == nil:
			x.lost++
		default:
			s.subs = append(s.subs, r.at)
		}
	case kindClient:
		switch s, err := r.client(x.f.version); {
		case err != nil:
		case s.id == "":
			x.unknown++
		case x.byID[s.id] != nil:
			r.fail("client %q has two sessions", s.id)
		default:
			x.addSession(s)
		}
	default:
		if r.kind == 0 || r.kind >= maxKind {
			r.fail("there is no record")
			return
		}
		x.unknown++
	}
}

// find returns the position of a message, or nil if it is not in the file.
func (x *index) find(id uint64) *place {
	i, ok := slices.BinarySearchFunc(x.messages, id, func(p place, id uint64) int { return cmp.Compare(p.id, id) })
	if !ok {
		return nil
	}
	return &x.messages[i]
}

// queued is a delivery with its position in the common order of all queues.
type queued struct {
	after uint64 // the newest message before it in its queue, or itself
	turn  uint32 // its position after that one
	s     int32  // its session, an index
	i     int32  // its place in the queue
}

// number merges all sessions' queues into one global order that preserves the order of each queue, and gives each
// delivery a sequence number. A message in several queues gets a single number, unless the queues order it differently.
func number(sessions []*session) []queued {
	var all []queued
	for k, s := range sessions {
		q := queued{s: int32(k)}
		for i := range s.out {
			if id := s.out[i].message; id > q.after || i == 0 {
				q.after = id
				q.turn = 0
			} else {
				q.turn++
			}
			q.i = int32(i)
			all = append(all, q)
		}
	}
	of := func(q *queued) *delivery { return &sessions[q.s].out[q.i] }
	slices.SortFunc(all, func(a, b queued) int {
		return cmp.Or(cmp.Compare(a.after, b.after), cmp.Compare(a.turn, b.turn),
			cmp.Compare(of(&a).message, of(&b).message), cmp.Compare(a.s, b.s))
	})
	n := uint64(0)
	for i := range all {
		if i == 0 || all[i].after != all[i-1].after || all[i].turn != all[i-1].turn || of(&all[i]).message != of(&all[i-1]).message {
			n++
		}
		of(&all[i]).number = n
	}
	return all
}
