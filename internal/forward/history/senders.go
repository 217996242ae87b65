package history

import (
	"cmp"
	"context"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Senders selects the messages of certain devices. A message is selected if it matches any of the sets.
type Senders struct {
	Clients map[string]bool         // messages that these clients have published
	Topics  map[string]bool         // messages with these topics, which may include presence topics
	Users   map[string]bool         // presence messages of these users
	Match   func(topic string) bool // messages with the topics that it accepts; may be nil
	all     bool                    // every message, also one whose topic no filter matches
}

// AllSenders selects every message.
func AllSenders() *Senders { return &Senders{all: true} }

func (x *Senders) has(r *Record) bool {
	if x.all || x.Clients[r.Client] || x.hasTopic(r.Topic) {
		return true
	}
	return len(x.Users) > 0 && strings.HasPrefix(r.Topic, store.PresencePrefix) && x.Users[userOf(r)]
}

func (x *Senders) hasTopic(name string) bool {
	return x.Topics[name] || (x.Match != nil && x.Match(name))
}

// hashes returns the sorted hashes under which a file's summary lists these senders. otherTopics reports whether x also
// selects ordinary topics, which summaries do not list.
func (x *Senders) hashes() (all []uint32, otherTopics bool) {
	otherTopics = x.all || x.Match != nil
	for _, set := range []map[string]bool{x.Clients, x.Users} {
		for key := range set {
			all = append(all, hashOf(key))
		}
	}
	for name := range x.Topics {
		if strings.HasPrefix(name, store.PresencePrefix) {
			all = append(all, hashOf(name))
		} else {
			otherTopics = true
		}
	}
	slices.Sort(all)
	return all, otherTopics
}

// mayBeIn reports whether the topics of block b suggest that it contains selected messages. If summarized is true,
// clients and users are ignored, because the file's summary covers them.
func (x *Senders) mayBeIn(b block, summarized bool) bool {
	return x.all || (!summarized && len(x.Clients) > 0) || slices.ContainsFunc(b.runs, func(r run) bool {
		return x.hasTopic(r.topic) || (!summarized && len(x.Users) > 0 && strings.HasPrefix(r.topic, store.PresencePrefix))
	})
}

// Period is the range of times and message numbers that ReadBack reads.
type Period struct {
	// A zero To means no end. A period of the latest messages needs that, because a wrong clock dates messages in the
	// future.
	From, To      time.Time
	After, Before uint64 // only messages with a Number in between; 0: no limit
}

// ReadBack calls yield for each message from the given senders, newest first, until yield returns false. yield must not
// change the Record, and must copy it to keep it. yield may remove a sender from the set once it needs no more of that
// sender's messages.
func (s *Store) ReadBack(ctx context.Context, p Period, of *Senders, yield func(*Record) bool) error {
	q := Query{From: p.From.UnixMilli(), To: p.To.UnixMilli(), After: p.After, senders: of}
	if p.To.IsZero() {
		q.To = math.MaxInt64
	}
	offer := func(r *Record) bool {
		tooNew := p.Before != 0 && r.Number >= p.Before
		if tooNew || !q.covers(r) || !of.has(r) {
			return true
		}
		return yield(r)
	}
	return s.query(ctx, func(files []file, recent []*Record) error {
		for _, r := range slices.Backward(recent) {
			if !offer(r) {
				return nil
			}
		}
		d := newDecoder()
		for i := len(files) - 1; i >= 0 && ctx.Err() == nil; i-- {
			if !q.touches(&files[i]) || (p.Before != 0 && i > 0 && files[i-1].end+1 >= p.Before) {
				continue
			}
			found, err := s.readSenders(&files[i], d, &q)
			if err != nil {
				return err
			}
			slices.SortFunc(found, func(a, b Record) int { return cmp.Compare(b.Number, a.Number) })
			for k := range found {
				if !offer(&found[k]) {
					return nil
				}
			}
		}
		return ctx.Err()
	})
}

// readSenders returns the messages of f that q.senders selects. It uses the file's summary to skip blocks.
func (s *Store) readSenders(f *file, d *decoder, q *Query) (found []Record, _ error) {
	hashes, otherTopics := q.senders.hashes()
	var blocks map[uint64]bool
	summarized := false
	if content, err := s.openFile(f); err == nil { // open deals with an error
		blocks, summarized = d.blocksWith(content, f.size, hashes)
		_ = content.Close() // it was only read
	}
	d.only = nil
	if summarized && !otherTopics {
		if len(blocks) == 0 {
			return nil, nil
		}
		d.only = blocks
	}
	err := s.open(f, d, func(content *os.File, x *index) {
		for i, b := range x.blocks {
			if blocks[uint64(i)] || q.senders.mayBeIn(b, summarized) {
				found = s.readBlock(found, f, content, d, b, q)
			}
		}
	})
	return found, err
}

// Begin returns the time of the oldest message, or zero if there is none.
func (s *Store) Begin() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.files) > 0:
		return s.files[0].from
	case len(s.recent) > 0:
		return s.recent[0].Time()
	}
	return time.Time{}
}

// End returns the end of a period that includes all messages so far. That is now, unless a wrong clock has dated a
// message later.
func (s *Store) End(now time.Time) time.Time {
	s.CatchUp(context.Background())
	_ = s.load() // a query reports the error
	s.mu.Lock()
	files := s.files
	recent := s.recent
	s.mu.Unlock()
	end := now.UnixMilli()
	for i := range files {
		end = max(end, files[i].lastMillis())
	}
	for _, r := range recent {
		end = max(end, r.Millis)
	}
	if end == now.UnixMilli() {
		return now
	}
	return time.UnixMilli(end).UTC()
}
