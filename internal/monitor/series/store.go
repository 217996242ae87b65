package series

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/myelin-mqtt/myelin/internal/base/intact"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Options configures a Store.
type Options struct {
	// Dir is the folder of the history. It is created with mode 0700. Only one program can use it at a time.
	Dir string
	// These fields set how long data is kept. Results applies to all results (default 48 hours), Failed to failed
	// results with their packets (30 days), Minutes to per-minute statistics (30 days), and Hours to hourly statistics
	// (2 years).
	Results, Failed, Minutes, Hours time.Duration
	// Events sets how long events are stored. The default is the value of Failed.
	Events time.Duration
	// Logger receives warnings about incomplete files after a crash. The default is slog.Default().
	Logger   *slog.Logger
	unsynced bool // disables syncing, for tests
}

// Defaults of Options.
const (
	DefaultResults = 48 * time.Hour
	DefaultFailed  = 30 * 24 * time.Hour
	DefaultMinutes = 30 * 24 * time.Hour
	DefaultHours   = 2 * 365 * 24 * time.Hour
)

// File is the name of the database file.
const File = "history.db"

// ErrInUse is returned if another program has the history open.
var ErrInUse = errors.New("another program has this history open")

// Series is a probe at a location. All data is stored by series.
type Series struct{ Probe, Location string }

// Compare orders series by probe and location.
func (s Series) Compare(o Series) int {
	return cmp.Or(cmp.Compare(s.Probe, o.Probe), cmp.Compare(s.Location, o.Location))
}

// Buckets of the database. The results, minutes, quarters, hours and days buckets are keyed by slot.
var (
	bucketMeta     = []byte("meta")     // the values below
	bucketSeries   = []byte("series")   // number -> probe and location
	bucketResults  = []byte("results")  // compressed results of an hour
	bucketMinutes  = []byte("minutes")  // statistics by minute
	bucketQuarters = []byte("quarters") // counts by quarter of an hour
	bucketHours    = []byte("hours")    // statistics by hour
	bucketDays     = []byte("days")     // statistics by day
	bucketLatest   = []byte("latest")   // number of the series -> last run and start of its state
	bucketEvents   = []byte("events")   // time and number -> Event
)

var (
	metaFolded  = []byte("folded")  // number of the last log that was moved to the database
	metaThinned = []byte("thinned") // hour before which only failed results are left
	metaEvents  = []byte("events")  // total size of events
)

// Store is the history of a monitor. Its methods may be called from any goroutine.
//
// A new result is added to the batch Store.pending. A checkpoint moves that batch to Store.leaving, and then commits it
// to the database. Each batch mirrors one write-ahead log, which is deleted only after the commit.
//
// The mutexes must be locked in this order: Store.folding, then Store.appending or Store.noting, then Store.mu.
type Store struct {
	o   Options
	db  *bbolt.DB
	zip zipper

	// folding serializes Checkpoint, Sweep and Purge, and appending serializes writes to the log. Both may be held
	// while waiting for the disk.
	folding   sync.Mutex
	old       *wal // log whose results are in leaving; guarded by folding
	appending sync.Mutex
	inbox     *wal       // current log; guarded by appending
	noting    sync.Mutex // serializes WriteEvents

	mu      sync.Mutex // guards the fields below; never held during I/O
	ids     map[Series]uint32
	names   []Series // by number, starting at 1
	pending *batch   // results in the current log
	leaving *batch   // results that are being moved to the database, nil if there are none
	// noted buffers the events that are not written yet. droppedEvents counts the events dropped since the last
	// WriteEvents. lastEvent is the sequence number of the latest event.
	noted                    []noted
	droppedEvents, lastEvent uint64
}

// batch holds the results of one write-ahead log in memory.
type batch struct {
	number uint32
	slots  map[slot][]row // in the order of arrival
	bytes  int
}

// Open opens the history in a folder or creates it.
func Open(o Options) (*Store, error) {
	o.Results = cmp.Or(o.Results, DefaultResults)
	o.Failed = cmp.Or(o.Failed, DefaultFailed)
	o.Minutes = cmp.Or(o.Minutes, DefaultMinutes)
	o.Hours = cmp.Or(o.Hours, DefaultHours)
	o.Events = cmp.Or(o.Events, o.Failed)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	s := &Store{o: o, ids: map[Series]uint32{}, names: []Series{{}}}
	var err error
	if s.zip, err = newZipper(); err != nil {
		return nil, fmt.Errorf("open the history: %w", err)
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open the history: %w", err)
	}
	if err := checkDB(filepath.Join(o.Dir, File)); err != nil {
		return nil, fmt.Errorf("open the history in %s: %w", o.Dir, err)
	}
	s.db, err = openDB(filepath.Join(o.Dir, File), bbolt.Options{
		NoFreelistSync: true, NoSync: o.unsynced, FreelistType: bbolt.FreelistMapType,
	})
	if err != nil {
		return nil, fmt.Errorf("open the history in %s: %w", o.Dir, err)
	}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("read the history in %s: %w", o.Dir, err), s.db.Close())
	}
	return s, nil
}

// checkDB returns an error if the database is damaged, or ErrInUse.
func checkDB(name string) error {
	damage := intact.Bolt(name)
	if damage == nil {
		return nil
	}
	db, err := openDB(name, bbolt.Options{ReadOnly: true}) // it reads no page of the tree
	if err == nil {
		_ = db.Close() // it was only read
	} else if errors.Is(err, ErrInUse) { // the writer has changed the pages meanwhile
		return err
	}
	return fmt.Errorf("%w; restore it from a backup, or remove it", damage)
}

// openDB opens the database, or returns ErrInUse.
func openDB(name string, o bbolt.Options) (*bbolt.DB, error) {
	o.Timeout = time.Second
	db, err := bbolt.Open(name, 0o600, &o)
	if errors.Is(err, berrors.ErrTimeout) {
		err = ErrInUse
	}
	return db, err
}

// read calls f in a read-only transaction.
func (s *Store) read(f func(*bbolt.Tx) error) error {
	if err := s.db.View(f); err != nil {
		return fmt.Errorf("read the history: %w", err)
	}
	return nil
}

// load reads the names of the series and moves the content of existing logs to the database.
func (s *Store) load() error {
	var folded uint32
	err := s.db.Update(func(tx *bbolt.Tx) error {
		// Earlier releases had neither of these buckets.
		hasDays := tx.Bucket(bucketDays) != nil
		hasLatest := tx.Bucket(bucketLatest) != nil
		for _, b := range [][]byte{
			bucketMeta, bucketSeries, bucketResults, bucketMinutes, bucketQuarters, bucketHours, bucketDays, bucketLatest, bucketEvents,
		} {
			if _, err := tx.CreateBucketIfNotExists(b); err != nil {
				return err
			}
		}
		if !hasDays {
			if err := sumDays(tx, 0, math.MaxUint32); err != nil {
				return err
			}
		}
		if !hasLatest {
			if err := s.findLatest(tx); err != nil {
				return err
			}
		}
		folded = number(tx, metaFolded)
		s.lastEvent = tx.Bucket(bucketEvents).Sequence()
		return tx.Bucket(bucketSeries).ForEach(func(_, val []byte) error {
			r := reader{b: val}
			x := Series{r.text(), r.text()}
			if r.bad {
				return errors.New("the name of a series is damaged")
			}
			s.names = append(s.names, x)
			s.ids[x] = uint32(len(s.names) - 1)
			return nil
		})
	})
	if err != nil {
		return err
	}
	left, err := listWALs(s.o.Dir)
	if err != nil {
		return err
	}
	slices.Sort(left)
	last := folded
	s.pending = &batch{slots: map[slot][]row{}}
	for _, n := range left {
		last = max(last, n)
		if n <= folded {
			continue // already in the database
		}
		path := inboxPath(s.o.Dir, n)
		torn, err := readWAL(path, func(of Series, hour uint32, w row) { s.pending.add(slot{hour, s.id(of)}, w) })
		if err != nil {
			return err
		}
		if torn > 0 {
			s.o.Logger.Warn("incomplete end of a history file ignored", "file", path, "bytes", torn)
		}
	}
	s.pending.number = last
	if len(s.pending.slots) > 0 {
		s.leaving = s.pending
		if err := s.writeBatch(); err != nil {
			return err
		}
	}
	for _, n := range left {
		if err := os.Remove(inboxPath(s.o.Dir, n)); err != nil {
			return err
		}
	}
	s.inbox, err = newInbox(s.o.Dir, last+1)
	s.pending = &batch{number: last + 1, slots: map[slot][]row{}}
	return err
}

func number(tx *bbolt.Tx, name []byte) uint32 {
	if b := tx.Bucket(bucketMeta).Get(name); len(b) == 4 {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func setNumber(tx *bbolt.Tx, name []byte, n uint32) error {
	return tx.Bucket(bucketMeta).Put(name, binary.BigEndian.AppendUint32(nil, n))
}

// Close writes all data to the database and closes it.
func (s *Store) Close() error {
	err := errors.Join(s.WriteEvents(), s.Checkpoint())
	s.folding.Lock()
	defer s.folding.Unlock()
	s.appending.Lock()
	defer s.appending.Unlock()
	if s.inbox != nil {
		// Empty unless Checkpoint failed. Then the next start processes it.
		err = errors.Join(err, s.inbox.f.Close())
		s.inbox = nil
	}
	return errors.Join(err, s.db.Close())
}

// id returns the numeric ID of a series. mu is held, or the store is not shared yet.
func (s *Store) id(of Series) uint32 {
	id, known := s.ids[of]
	if !known {
		id = uint32(len(s.names))
		s.ids[of] = id
		s.names = append(s.names, of)
	}
	return id
}

func (b *batch) add(at slot, w row) {
	if slices.ContainsFunc(b.slots[at], func(x row) bool { return x.at == w.at }) {
		return // duplicate
	}
	b.slots[at] = append(b.slots[at], w)
	b.bytes += len(w.b)
}

// Append stores results. Once Append returns nil, the results survive a crash of the program; after Sync or Checkpoint,
// they also survive a power failure. A result with the same probe, location and scheduled time as an existing result is
// a duplicate, and is dropped no later than the next Checkpoint.
func (s *Store) Append(rs []probe.Result) error {
	if len(rs) == 0 {
		return nil
	}
	var b []byte
	rows := make([]row, len(rs))
	for i := range rs {
		r := &rs[i]
		x, err := encode(r)
		if err != nil {
			return fmt.Errorf("store a result of %s: %w", r.Probe, err)
		}
		rows[i] = row{microsInHour(r.Scheduled), x}
		b = appendRecord(b, Series{r.Probe, r.Location}, hourOf(r.Scheduled), rows[i])
	}
	s.appending.Lock()
	defer s.appending.Unlock()
	if s.inbox == nil {
		return errClosed
	}
	if err := s.inbox.write(b); err != nil {
		return fmt.Errorf("store results: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range rs {
		s.pending.add(slot{hourOf(rs[i].Scheduled), s.id(Series{rs[i].Probe, rs[i].Location})}, rows[i])
	}
	return nil
}

// Sync flushes appended results to disk.
func (s *Store) Sync() error {
	s.appending.Lock()
	defer s.appending.Unlock()
	if s.inbox == nil {
		return errClosed
	}
	if err := s.inbox.f.Sync(); err != nil {
		return fmt.Errorf("store results: %w", err)
	}
	return nil
}

var errClosed = errors.New("the history is closed")

// Dir returns the folder of the history.
func (s *Store) Dir() string { return s.o.Dir }

// Pending returns the size in bytes of the results that wait for Checkpoint. They are kept in memory.
func (s *Store) Pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending.bytes
}

// Of returns the series of a probe, one for each location. The result is never nil, because nil would select all series
// in a Query.
func (s *Store) Of(probe string) []Series {
	all := []Series{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.names[1:] {
		if x.Probe == probe {
			all = append(all, x)
		}
	}
	return all
}

// Series returns all series.
func (s *Store) Series() []Series {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.names[1:])
}
