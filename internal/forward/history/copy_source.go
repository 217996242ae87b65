package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// The kinds of Question, each with the fields of Answer that it fills.
const (
	askState = "state" // Revision and New
	askOffer = "offer" // Revision, New, End, Floor, Begin, Last, and in Gaps that of the size limit
	askCount = "count" // Count, Middle, and Begin and Last of the period
	askPiece = "piece" // Piece
	askGaps  = "gaps"  // Gaps, without that of the size limit
)

// Question is a request to another node's history. Question and Answer are sent as JSON, so their field names must not
// change.
type Question struct {
	Kind     string
	Revision string // of the offer
	End      uint64 // of the offer
	From, To int64  // the period to count, or of which the piece has messages; both belong to it
	After    uint64 // the piece follows this number
	Expiry   int64  // the offer leaves out files that were written before this second
	Messages int    // limits a piece
	Bytes    int64  // limits the files of the offer, or the messages of a piece
}

// Answer answers a Question. Its times are Unix milliseconds.
type Answer struct {
	Off      bool // the node keeps no history
	New      bool // it may lack what was recorded before it began
	Revision string

	End         uint64 // the number of the last message
	Floor       int64  // earlier messages do not fit the limits of the question
	Begin, Last int64  // no message is earlier, or later

	Count  uint64
	Middle int64 // it divides the files of the period, unless they are few

	Piece *Piece // nil: there is no further one
	Gaps  []Gap
}

// Piece is a series of consecutive messages that one node's history sends to another.
type Piece struct {
	Content []byte // a file
	End     uint64 // the number of the last message
	Written int64  // in Unix seconds
	// Earlier counts the messages before the piece that have the same key as a message in it. The last element is
	// always for the message directly before the piece.
	Earlier []Repeats
	// Later holds the keys of messages that follow the piece although they are dated before its latest message.
	Later []Key
}

// Repeats counts equal messages.
type Repeats struct {
	Key   Key
	Count int
}

// Key identifies a message across nodes by its time and a checksum. Messages with equal keys can be told apart only by
// their order.
type Key struct {
	Millis int64
	Sum    uint64
}

// keyer computes the Key of a message, reusing a buffer.
type keyer struct{ text []byte }

func (k *keyer) of(r *Record) Key {
	k.text = appendDetails(appendText(k.text[:0], r.Topic), r)
	other := crc32.MakeTable(crc32.Castagnoli)
	payload := reading.MaskSecrets(r.Topic, r.Payload) // a node may have recorded it before its upgrade
	high := crc32.Update(crc32.ChecksumIEEE(k.text), crc32.IEEETable, payload)
	low := crc32.Update(crc32.Checksum(k.text, other), other, payload)
	return Key{r.Millis, uint64(high)<<32 | uint64(low)}
}

var errChanged = errors.New("its history has changed meanwhile")

// Answer responds to another node's question about this history.
func (s *Store) Answer(ctx context.Context, q Question) (a Answer, err error) {
	s.mu.Lock()
	queue := s.copies.queue
	revision := s.copies.revision
	isNew := s.copies.account.Since != 0
	s.mu.Unlock()
	if queue == nil {
		return a, errors.New("its history does not run")
	}
	switch q.Kind {
	case askState:
		return Answer{New: isNew, Revision: revision}, nil
	case askOffer:
		if err := s.catchUp(ctx, queue); err != nil {
			return a, err
		}
		q.Revision = revision
		a = s.offer(q)
		a.Gaps = s.sizeGaps()
	case askCount:
		a, err = s.count(ctx, q)
	case askPiece:
		err = s.query(ctx, func(files []file, recent []*Record) (err error) {
			a.Piece, err = newView(s, files, recent).nextPiece(ctx, q, queue.Now())
			return err
		})
	case askGaps:
		a.Gaps = sortAndJoin(s.fillableGaps())
	default:
		return a, fmt.Errorf("its version does not know the question %.20q", q.Kind)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copies.revision != q.Revision {
		return Answer{}, errChanged
	}
	a.New = isNew
	a.Revision = revision
	return a, err
}

// offer tells another node which range of this history it can copy. The range covers the newest messages that fit
// within the age and size limits in q.
func (s *Store) offer(q Question) Answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := Answer{End: s.end + uint64(len(s.recent)), Begin: math.MaxInt64}
	for _, r := range s.recent {
		a.Begin = min(a.Begin, r.Millis)
		a.Last = max(a.Last, r.Millis)
	}
	size := int64(0)
	for i, f := range slices.Backward(s.files) {
		size += f.space()
		if a.Floor == 0 && (f.written.Unix() < q.Expiry || (size > q.Bytes && i < len(s.files)-1)) {
			a.Floor = min(a.Begin, f.lastMillis()+1)
		}
		a.Begin = min(a.Begin, f.from.UnixMilli())
		a.Last = max(a.Last, f.lastMillis())
	}
	return a
}

func (f *file) lastMillis() int64 { return f.to.Add(time.Second).UnixMilli() - 1 }

// view is a snapshot of the history. The messages that are still in memory appear as a last file with an empty name.
type view struct {
	*Store
	all     []file
	inQueue []*Record
	d       *decoder
}

func newView(s *Store, files []file, recent []*Record) *view {
	v := &view{Store: s, all: files, inQueue: recent, d: newDecoder()}
	if len(recent) > 0 {
		from, to := periodOf(recent)
		last := file{from: time.UnixMilli(from), to: time.UnixMilli(to), end: recent[len(recent)-1].Number}
		v.all = append(slices.Clip(files), last)
	}
	return v
}

func periodOf(some []*Record) (from, to int64) {
	from = math.MaxInt64
	to = math.MinInt64
	for _, r := range some {
		from = min(from, r.Millis)
		to = max(to, r.Millis)
	}
	return from, to
}

// messages returns the readable messages of f, in order. The caller must not modify them.
func (v *view) messages(f *file) ([]*Record, error) {
	if f.name == "" {
		return v.inQueue, nil
	}
	var found []Record
	err := v.open(f, v.d, func(content *os.File, x *index) {
		found = make([]Record, 0, x.count())
		for _, b := range x.blocks {
			found = v.readBlock(found, f, content, v.d, b, wholeHistory())
		}
	})
	all := inOrder(found)
	if len(all) > 0 && v.isIntact(f) {
		v.learn(f, all)
	}
	return all, err
}

// facts caches the message count and the exact time range of a file. The times in the file's name are whole seconds,
// which is too coarse for a busy history.
type facts struct {
	count    uint64
	from, to int64 // in Unix milliseconds; to is 0 if only the index was read
}

// learn caches the message count and the time range of f, given all its messages.
func (s *Store) learn(f *file, all []*Record) {
	from, to := periodOf(all)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies.facts[f.name] = facts{uint64(len(all)), from, to}
}

// period returns the time range of the messages in f, as precisely as it is known.
func (v *view) period(f *file) (from, to int64) {
	if f.name == "" {
		return f.from.UnixMilli(), f.to.UnixMilli()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if x := v.copies.facts[f.name]; x.to != 0 {
		return x.from, x.to
	}
	return f.from.UnixMilli(), f.lastMillis()
}

// touches reports whether f may contain messages that q selects. It uses the file's exact time range if that is cached.
func (v *view) touches(q *Query, f *file) bool {
	if !q.touches(f) {
		return false
	}
	from, to := v.period(f)
	return from <= q.To && q.From <= to
}

func wholeHistory() *Query {
	return &Query{From: math.MinInt64, To: math.MaxInt64, senders: AllSenders()}
}

func inOrder(found []Record) []*Record {
	all := make([]*Record, len(found))
	for i := range found {
		all[i] = &found[i]
	}
	slices.SortFunc(all, func(a, b *Record) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

func (x *index) count() (n uint64) {
	for _, b := range x.blocks {
		for _, r := range b.runs {
			n += r.count
		}
	}
	return n
}

// isIntact reports whether f is free of known damage.
func (s *Store) isIntact(f *file) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !f.missing && !s.damaged[f.name]
}

// count counts the messages of a period, and finds the times of the first and the last. The times distinguish different
// histories whose counts happen to be equal. Only the files at the ends of the period are unpacked.
func (s *Store) count(ctx context.Context, q Question) (a Answer, _ error) {
	period := Query{From: q.From, To: q.To}
	err := s.query(ctx, func(files []file, recent []*Record) error {
		v := newView(s, files, recent)
		var begins []int64
		var first, last *file // among the files with messages in the period
		for i := 0; i < len(v.all) && ctx.Err() == nil; i++ {
			f := &v.all[i]
			if !period.touches(f) {
				continue
			}
			n, err := v.countIn(f, q)
			if err != nil {
				return err
			}
			a.Count += n
			begins = append(begins, f.from.UnixMilli())
			if n > 0 {
				first = cmp.Or(first, f)
				last = f
			}
		}
		if len(begins) > 2 {
			a.Middle = begins[len(begins)/2]
		}
		if first == nil {
			return ctx.Err()
		}
		begin, err1 := v.factsIn(first, q)
		end, err2 := v.factsIn(last, q)
		a.Begin = begin.from
		a.Last = end.to
		return errors.Join(err1, err2, ctx.Err())
	})
	return a, err
}

// isWithin reports whether f is an intact file that lies entirely within the range of q.
func (v *view) isWithin(f *file, q Question) bool {
	inPeriod := q.From <= f.from.UnixMilli() && f.lastMillis() <= q.To
	return f.name != "" && f.end <= q.End && inPeriod && v.isIntact(f)
}

func (v *view) countIn(f *file, q Question) (uint64, error) {
	if v.isWithin(f, q) {
		return v.countAll(f)
	}
	x, err := v.factsIn(f, q)
	return x.count, err
}

// factsIn returns the count and the time range of the messages of f that lie within the range of q.
func (v *view) factsIn(f *file, q Question) (facts, error) {
	v.mu.Lock()
	known := v.copies.facts[f.name]
	v.mu.Unlock()
	if known.to != 0 && v.isWithin(f, q) {
		return known, nil
	}
	x := facts{from: math.MaxInt64}
	some, err := v.messages(f)
	for _, r := range some {
		if r.Number <= q.End && q.From <= r.Millis && r.Millis <= q.To {
			x = facts{x.count + 1, min(x.from, r.Millis), max(x.to, r.Millis)}
		}
	}
	return x, err
}

// countAll returns the number of messages in f. It reads the file's index if necessary, and caches the result.
func (v *view) countAll(f *file) (uint64, error) {
	v.mu.Lock()
	n := cmp.Or(f.count, v.copies.facts[f.name].count)
	v.mu.Unlock()
	if n > 0 {
		return n, nil
	}
	err := v.open(f, v.d, func(_ *os.File, x *index) { n = x.count() })
	v.mu.Lock()
	defer v.mu.Unlock()
	v.copies.facts[f.name] = facts{count: n}
	return n, err
}

// nextPiece returns the first piece that a question selects, or nil.
func (v *view) nextPiece(ctx context.Context, q Question, now time.Time) (*Piece, error) {
	period := Query{From: q.From, To: q.To, After: q.After}
	for i := range v.all {
		f := &v.all[i]
		if !v.touches(&period, f) || (i > 0 && v.all[i-1].end >= q.End) {
			continue
		}
		all, err := v.messages(f)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		first := slices.IndexFunc(all, func(r *Record) bool { return period.covers(r) && r.Number <= q.End })
		if first < 0 {
			continue
		}
		some := all[first:]
		if late := slices.IndexFunc(some, func(r *Record) bool { return r.Number > q.End }); late >= 0 {
			some = some[:late]
		}
		some = some[:fitting(some, q.Messages, q.Bytes)]
		p := &Piece{End: some[len(some)-1].Number, Written: cmp.Or(f.written, now).Unix()}
		if len(some) == len(all) && f.name != "" && v.isIntact(f) {
			p.Content, err = os.ReadFile(v.path(f))
		} else {
			p.Content, err = encode(some, progress{}, &v.encoding)
		}
		if err == nil {
			p.Earlier, err = v.earlier(ctx, i, all[:first], some)
		}
		if err == nil {
			p.Later, err = v.later(i, some, all[first+len(some):])
		}
		return p, err
	}
	return nil, nil
}

// fitting returns how many messages fit the limits of a file: at least one.
func fitting(some []*Record, messages int, bytes int64) int {
	for i, r := range some {
		bytes -= int64(r.Size())
		if i > 0 && (i >= messages || bytes < 0) {
			return i
		}
	}
	return len(some)
}

// earlier computes Piece.Earlier for a piece from the file v.all[index]. The parameter some holds the piece's messages.
// The parameter head holds the messages that precede the piece in that file.
func (v *view) earlier(ctx context.Context, index int, head, some []*Record) (all []Repeats, err error) {
	for ; len(head) == 0 && index > 0 && err == nil; index-- {
		head, err = v.messages(&v.all[index-1])
	}
	if len(head) == 0 || err != nil {
		return nil, err
	}
	var k keyer
	last := k.of(head[len(head)-1])
	repeats := map[Key]int{}
	for _, r := range some {
		repeats[k.of(r)] = 0
	}
	repeats[last] = 0
	from, to := periodOf(some)
	period := Query{From: min(from, last.Millis), To: max(to, last.Millis)}
	count := func(before []*Record) {
		for _, r := range before {
			if !period.covers(r) {
				continue
			}
			key := k.of(r)
			if n, wanted := repeats[key]; wanted {
				repeats[key] = n + 1
			}
		}
	}
	count(head)
	for i := range v.all[:index] {
		if v.touches(&period, &v.all[i]) {
			before, err := v.messages(&v.all[i])
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			count(before)
		}
	}
	for key, n := range repeats {
		if n > 0 && key != last {
			all = append(all, Repeats{key, n})
		}
	}
	return append(all, Repeats{last, repeats[last]}), nil
}

// later computes Piece.Later for a piece from the file v.all[index]. The parameter some holds the piece's messages. The
// parameter tail holds the messages that follow the piece in that file.
func (v *view) later(index int, some, tail []*Record) (all []Key, err error) {
	const atMost = 1000
	_, to := periodOf(some)
	var next []*Record
	if index+1 < len(v.all) && v.touches(&Query{To: to - 1}, &v.all[index+1]) {
		next, err = v.messages(&v.all[index+1])
	}
	var k keyer
	for _, r := range slices.Concat(tail, next) {
		if r.Millis < to && len(all) < atMost {
			all = append(all, k.of(r))
		}
	}
	return all, err
}
