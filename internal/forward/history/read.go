package history

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// Query selects messages.
type Query struct {
	Filter   string
	From, To int64     // in Unix milliseconds; both belong to the period
	After    uint64    // only messages with a higher Number
	Also     *TopicSet // topics to select in addition to the matches of Filter

	senders *Senders // if set, it selects in place of Filter
}

// TopicSet is a set of topic names.
type TopicSet map[string]bool

// Has reports whether the set has a topic. s may be nil.
func (s *TopicSet) Has(name string) bool { return s != nil && (*s)[name] }

func (q *Query) matches(name string) bool { return q.Also.Has(name) || topic.Match(q.Filter, name) }

func (q *Query) covers(r *Record) bool {
	return r.Number > q.After && q.From <= r.Millis && r.Millis <= q.To
}

// touches reports whether a file may have selected messages.
func (q *Query) touches(f *file) bool {
	return f.end > q.After && f.from.UnixMilli() <= q.To && f.to.Add(time.Second).UnixMilli() > q.From
}

// visit calls inFile for each file that may contain selected messages, and then inMemory for each selected message that
// is not in a file yet. It stops when either function returns false, and does not see messages that arrive meanwhile.
func (s *Store) visit(ctx context.Context, q *Query, inFile func(*file, *decoder) (bool, error), inMemory func(*Record) bool) error {
	return s.query(ctx, func(files []file, recent []*Record) error { return q.visit(ctx, files, recent, inFile, inMemory) })
}

// query calls read with a snapshot of the files and the messages in memory. It waits if too many queries are running.
func (s *Store) query(ctx context.Context, read func([]file, []*Record) error) error {
	s.CatchUp(ctx)
	select {
	case s.readers <- struct{}{}: // each holds up to a file in memory
		defer func() { <-s.readers }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.load(); err != nil {
		return err
	}
	s.mu.Lock()
	files := s.files
	recent := s.recent
	s.mu.Unlock()
	return read(files, recent)
}

func (q *Query) visit(
	ctx context.Context, files []file, recent []*Record, inFile func(*file, *decoder) (bool, error), inMemory func(*Record) bool,
) error {
	d := newDecoder()
	for i := range files {
		f := &files[i]
		if !q.touches(f) {
			continue
		}
		if more, err := inFile(f, d); !more || err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	for _, r := range recent {
		if q.covers(r) && q.matches(r.Topic) && !inMemory(r) {
			break
		}
	}
	return ctx.Err()
}

// Read calls yield for the selected messages in the order of their arrival, until it returns false. yield must not
// change the Record, and may keep only a copy of it.
func (s *Store) Read(ctx context.Context, q Query, yield func(*Record) bool) error {
	var found []Record
	var order []*Record
	return s.visit(ctx, &q, func(f *file, d *decoder) (bool, error) {
		clear(found)
		found = found[:0]
		order = order[:0]
		err := s.open(f, d, func(content *os.File, x *index) {
			for _, b := range x.blocks {
				if slices.ContainsFunc(b.runs, func(r run) bool { return q.matches(r.topic) }) {
					found = s.readBlock(found, f, content, d, b, &q)
				}
			}
		})
		for i := range found {
			order = append(order, &found[i])
		}
		slices.SortFunc(order, func(a, b *Record) int { return cmp.Compare(a.Number, b.Number) })
		return !slices.ContainsFunc(order, func(r *Record) bool { return !yield(r) }), err
	}, yield)
}

// readBlock appends the selected messages of a block. It skips a damaged one.
func (s *Store) readBlock(found []Record, f *file, content *os.File, d *decoder, b block, q *Query) []Record {
	plain, err := d.unpack(content, b)
	if err == nil {
		found, err = parseBlock(found, plain, b.runs, q)
	}
	if err != nil {
		s.report(f, err)
	}
	return found
}

// Topics calls yield at least once for each topic that q selects. It reads only the files' indexes, not the times of
// single messages. So it may also report topics that were used up to an hour before or after the period of q.
func (s *Store) Topics(ctx context.Context, q Query, yield func(topic string)) error {
	return s.visit(ctx, &q, func(f *file, d *decoder) (bool, error) {
		return true, s.open(f, d, func(_ *os.File, x *index) {
			for _, b := range x.blocks {
				for _, r := range b.runs {
					if q.matches(r.topic) {
						yield(r.topic)
					}
				}
			}
		})
	}, func(r *Record) bool {
		yield(r.Topic)
		return true
	})
}
