package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
)

// View gives access to a store that no process is using. It only reads, except that it creates the lock file if that is
// missing and the directory is writable.
type View struct {
	dir      string
	fs       FS
	db       *pebble.DB
	lock     *pebble.Lock
	cache    *pebble.Cache
	ahead    time.Duration             // difference between the wall clock and the time in the records
	damage   error                     // of the manifest or a log, so that some records are not read
	harmless []*DamageError            // of files that hold no data
	lost     []Fault                   // unreadable parts of logs whose rest is read
	found    findings                  // of the files, before the database was opened
	sessions map[uint64]*viewedSession // by number; nil if not read yet
}

// viewedSession is a session with the data needed to read its queue.
type viewedSession struct {
	id       string
	cursor   uint64              // all messages up to this one are finished
	finished *finishedSet        // the finished messages after the cursor, or nil
	out      map[uint64]recorded // messages in flight, by number
	ids      numbering
	n        int
	bytes    int64
}

// ErrNoStore is returned if a directory does not contain a store.
var ErrNoStore = errors.New("it holds no store")

// OpenView opens the store in dir. If the FS is nil, the operating system's file system is used. The error may be an
// *InUseError, a *FormatError or ErrNoStore. A View must not be used concurrently.
func OpenView(dir string, in FS) (*View, error) { return openKnown(dir, in, false) }

// OpenDamaged is like OpenView, but also opens a store whose database files are missing or truncated.
func OpenDamaged(dir string, in FS) (*View, error) { return openKnown(dir, in, true) }

func openKnown(dir string, in FS, damaged bool) (*View, error) {
	v, err := openView(dir, in, damaged)
	if err != nil {
		return nil, fmt.Errorf("open data directory %s: %w", dir, err)
	}
	_, err = checkFormat(v.db)
	if other := new(FormatError); damaged && !errors.As(err, &other) {
		return v, nil // unreadable parts are salvaged later
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open data directory %s: %w", dir, err), v.Close())
	}
	return v, nil
}

func openView(dir string, in FS, damaged bool) (v *View, err error) {
	if in == nil {
		in = SystemFS()
	}
	switch fi, err := in.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: there is no such directory", ErrNoStore)
	case err != nil:
		return nil, err
	case !fi.IsDir():
		return nil, fmt.Errorf("%w: it is a file", ErrNoStore)
	}
	if err := errors.Join(checkWhole(dir, in), checkDatabase(dir, in)); err != nil {
		return nil, err
	}
	v = &View{dir: dir, fs: in}
	if a := ReadAnchor(in, dir); a.Wall != 0 {
		v.ahead = time.Duration(a.Wall - a.Time).Round(time.Second)
	}
	if v.lock, err = lockView(dir, in); err != nil {
		return nil, err
	}
	// Pebble ignores what is reported here, and reads the rest.
	found, damage := inspect(dir, in)
	v.found = found
	v.damage = damage
	v.harmless = found.harmless()
	v.cache = pebble.NewCache(16 << 20)
	defer func() {
		if err != nil {
			v.cache.Unref()
			if v.damage != nil {
				err = v.damage // more precise than the error of Pebble
			}
			err = errors.Join(err, v.lock.Close())
		}
	}()
	defer catchPanic(&err, "")
	if damaged && len(found.damagedLogs) > 0 {
		if err := v.patchLogs(found.damagedLogs); err != nil {
			return v, err
		}
	}
	v.db, err = v.openDB(v.fs, damaged)
	return v, err
}

// openDB opens the database for reading. If damaged is set, tables may be missing.
func (v *View) openDB(in FS, damaged bool) (*pebble.DB, error) {
	db, err := pebble.Open(v.dir, &pebble.Options{
		FS:                      SkipDamagedOptions(v.found.hideTornTail(in, v.dir), v.dir, slog.New(slog.DiscardHandler)),
		Cache:                   v.cache,
		Lock:                    v.lock,
		ReadOnly:                true,
		ErrorIfNotExists:        true,
		Logger:                  discardLog{},
		DisableConsistencyCheck: damaged,
		EventListener:           &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // reads return an error, too
	})
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		err = ErrNoStore
	}
	return db, err
}

// Damage returns a *DamageError if the manifest or a log is damaged, so that stored data may not be visible, and nil
// otherwise.
func (v *View) Damage() error { return v.damage }

// discardLog discards Pebble's log messages. Nothing is lost, because Pebble also returns the errors that it logs.
type discardLog struct{}

func (discardLog) Infof(string, ...any)  {}
func (discardLog) Errorf(string, ...any) {}
func (discardLog) Fatalf(f string, args ...any) {
	panic(fmt.Errorf(f, args...))
}

// Close closes the store and unlocks the directory.
func (v *View) Close() error {
	defer v.cache.Unref()
	if v.db == nil { // salvage has failed
		return v.lock.Close()
	}
	return errors.Join(v.db.Close(), v.lock.Close())
}

// each calls f for all records whose key begins with prefix. An error from f is passed to the callback bad, and the
// iteration continues.
func (v *View) each(ctx context.Context, prefix byte, f func(key, val []byte) error, bad func(key []byte, err error)) error {
	return eachRecord(v.db, withPrefix(prefix), func(key, val []byte) error {
		if err := f(key, val); err != nil && ctx.Err() == nil { // an interrupted load leaves sessions out
			bad(key, err)
		}
		return ctx.Err()
	})
}

// load reads all sessions and their progress. bad is called for unreadable records.
func (v *View) load(ctx context.Context, bad func(key []byte, err error)) error {
	v.sessions = map[uint64]*viewedSession{}
	if err := v.each(ctx, 's', v.loadSession, bad); err != nil {
		return err
	}
	if err := v.each(ctx, 'a', v.loadCursor, bad); err != nil {
		return err
	}
	if err := v.each(ctx, 'g', v.loadGaps, bad); err != nil {
		return err
	}
	return v.each(ctx, 'o', v.loadOutbound, bad)
}

func (v *View) loadSession(key, val []byte) error {
	var q queue
	if len(key) != 9 {
		return errShort
	}
	ids, err := q.parseRecord(val)
	if err != nil {
		return err
	}
	v.sessions[sidOf(key)] = &viewedSession{id: q.ClientID(), ids: ids}
	return nil
}

func (v *View) loadCursor(key, val []byte) error {
	last, beyond, err := parseCursor(val)
	if err != nil || len(key) != 9 {
		return errShort
	}
	if s := v.sessions[sidOf(key)]; s != nil {
		s.cursor = last
		if len(beyond) > 0 {
			s.finished = new(finishedSet)
			s.finished.setCursor(beyond)
		}
	}
	return nil
}

func (v *View) loadGaps(key, val []byte) error {
	s := v.sessions[sidOf(key)]
	if s == nil {
		return nil
	}
	if s.finished == nil {
		s.finished = new(finishedSet)
	}
	return s.finished.addRecord(key, val)
}

func (v *View) loadOutbound(key, val []byte) error {
	x, err := parseOutbound(key, val)
	if err != nil || x.id == 0 {
		return errShort
	}
	if s := v.sessions[sidOf(key)]; s != nil {
		if s.out == nil {
			s.out = map[uint64]recorded{}
		}
		s.out[x.lsn] = x
	}
	return nil
}

// done reports whether the session has finished a message.
func (s *viewedSession) done(lsn uint64) bool {
	return lsn <= s.cursor || (s.finished != nil && s.finished.has(lsn))
}

// count counts the queued messages of each session. It only reads the records of targets, and skips the messages. bad
// is called for unreadable records.
func (v *View) count(ctx context.Context, bad func(key []byte, err error)) error {
	for _, s := range v.sessions {
		s.n = 0
		s.bytes = 0
	}
	return eachGroup(v.db, withPrefix('m'), func(key, val []byte) (uint64, error) {
		if len(key) != 10 || key[9] != kindTargets {
			bad(key, errNoTargets)
			return 0, ctx.Err()
		}
		n, err := eachTarget(val, func(place uint64, size uint32, sid uint64, h deliveryOpts) {
			lsn := sidOf(key) + place
			if s := v.sessions[sid]; s != nil && !s.done(lsn) {
				s.ids.follow(lsn, h.idAt(lsn))
				s.n++
				s.bytes += int64(size)
			}
		})
		if err != nil {
			bad(key, err)
		}
		return n, ctx.Err()
	})
}

// errNoTargets is returned for a stored message that is not listed in the targets record of any group.
var errNoTargets = errors.New("the message is in no record of targets")

// Holder is a session with the number and size of its unfinished messages.
type Holder struct {
	ClientID string `json:"client_id"`
	Messages int    `json:"messages"`
	Bytes    int64  `json:"bytes"`
}

// Holders yields every session.
func (v *View) Holders(ctx context.Context, yield func(Holder)) error {
	var first error
	bad := func(key []byte, err error) { first = cmp.Or(first, fmt.Errorf("%s: %w", v.describe(key), err)) }
	if err := v.load(ctx, bad); err != nil || first != nil {
		return cmp.Or(first, err)
	}
	if err := v.count(ctx, bad); err != nil || first != nil {
		return cmp.Or(first, err)
	}
	for _, s := range v.sessions {
		yield(Holder{ClientID: s.id, Messages: s.n, Bytes: s.bytes})
	}
	return nil
}

// describe returns a description of the record with this key.
func (v *View) describe(key []byte) string {
	if len(key) == 0 {
		return "a record without a key"
	}
	of := func() string {
		sid := sidOf(key)
		if s := v.sessions[sid]; s != nil {
			return fmt.Sprintf("session %d (client %q)", sid, s.id)
		}
		return fmt.Sprintf("session %d", sid)
	}
	switch k := key[0]; {
	case string(key) == keyFormat:
		return "format version"
	case string(key) == keySid:
		return "highest session number"
	case k == catalogdb.Prefix:
		return catalogdb.Describe(key)
	case k == 'r':
		return fmt.Sprintf("retained message of %q", key[1:])
	case k == ledgerPrefix && len(key) > 1+len(outcome.ID{}):
		return describeLedgerKey(key[1:])
	case k == 's' && len(key) == 9:
		return of()
	case k == 'a' && len(key) == 9:
		return "cursor of " + of()
	case k == 'g' && len(key) == gapKeySize:
		return "gaps in the queue of " + of()
	case isUserKey(key):
		return "user name of " + of()
	case isConnectionKey(key):
		return "last connection of " + of()
	case k == 'u' && len(key) > 9:
		return fmt.Sprintf("subscription to %q of %s", key[9:], of())
	case k == 'd' && len(key) == 11:
		return fmt.Sprintf("inbound QoS 2 identifier %d of %s", idOf(key), of())
	case k == 'o' && len(key) == 11:
		return fmt.Sprintf("outbound identifier %d of %s", idOf(key), of())
	case k == 'm' && len(key) == 10 && key[9] == kindTargets:
		return fmt.Sprintf("targets of messages from %d on", sidOf(key))
	case k == 'm' && len(key) == 10:
		return fmt.Sprintf("message %d", sidOf(key))
	}
	return fmt.Sprintf("unknown record %x", key)
}
