package disk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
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
	lost     []Fault                   // unreadable parts of logs whose rest is read
	torn     []tornTail                // torn by a crash
	sessions map[uint64]*viewedSession // by number; nil if not read yet
}

// viewedSession is a session with the data needed to read its queue.
type viewedSession struct {
	id       string
	cursor   uint64 // all messages up to this one are finished
	finished []span // and those in these ranges
	out      map[uint64]sent
	n        int
	bytes    int64
}

// sent is a QoS 2 message in flight to the client.
type sent struct {
	id       uint16
	recorded bool // the client has answered with PUBREC
}

// ErrNoStore is returned if a directory does not contain a store.
var ErrNoStore = errors.New("it holds no store")

// OpenView opens the store in a directory. in may be nil for the file system of the operating system. The error may be
// an *InUseError, a *FormatError or ErrNoStore. A View must not be used concurrently.
func OpenView(dir string, in FS) (*View, error) { return openKnown(dir, in, false) }

// OpenDamaged is like OpenView, but also opens a store whose database files are missing or truncated.
func OpenDamaged(dir string, in FS) (*View, error) { return openKnown(dir, in, true) }

func openKnown(dir string, in FS, damaged bool) (*View, error) {
	v, err := openView(dir, in, damaged)
	if err != nil {
		return nil, fmt.Errorf("open data directory %s: %w", dir, err)
	}
	err = v.version()
	if other := new(FormatError); damaged && !errors.As(err, &other) {
		return v, nil // unreadable parts are salvaged later
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open data directory %s: %w", dir, err), v.Close())
	}
	return v, nil
}

// version returns an error if the format of the store is unknown.
func (v *View) version() error {
	version, closer, err := v.db.Get([]byte(keyFormat))
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		if empty, err := v.empty(); err != nil || empty {
			return err
		}
		return &FormatError{Version: -1}
	case err != nil:
		return fmt.Errorf("read format version: %w", err)
	}
	return errors.Join(checkVersion(version), closer.Close())
}

func openView(dir string, in FS, damaged bool) (v *View, err error) {
	if in == nil {
		in = vfs.Default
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
	if a := readAnchor(in, dir); a.Wall != 0 {
		v.ahead = time.Duration(a.Wall - a.Time).Round(time.Second)
	}
	if v.lock, err = lockView(dir, in); err != nil {
		return nil, err
	}
	// Pebble ignores what is reported here, and reads the rest.
	found, damage := inspect(dir, in)
	v.torn, v.damage = found.torn, damage
	v.cache = pebble.NewCache(16 << 20)
	defer func() {
		if x := recover(); x != nil { // Pebble panics if it cannot continue
			err = fmt.Errorf("%v", x)
		}
		if err != nil {
			if v.cache.Unref(); v.damage != nil {
				err = v.damage // more precise than the error of Pebble
			}
			err = errors.Join(err, v.lock.Close())
		}
	}()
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
		FS:                      in,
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

// discardLog discards the log of Pebble, which also returns its errors.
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

func (v *View) empty() (bool, error) {
	it, err := v.db.NewIter(nil)
	if err != nil {
		return false, err
	}
	empty := !it.First()
	return empty, errors.Join(it.Error(), it.Close())
}

// each calls f for all records with a prefix. It stops if f returns an error.
func (v *View) each(prefix byte, f func(key, val []byte) error) error {
	return v.eachBetween([]byte{prefix}, []byte{prefix + 1}, f)
}

// eachBetween calls f for all records in a range of keys.
func (v *View) eachBetween(from, to []byte, f func(key, val []byte) error) error {
	it, err := v.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return &readError{from[0], err}
	}
	for ok := it.First(); ok; ok = it.Next() {
		val, err := it.ValueAndErr()
		if err != nil {
			break // returned by it.Error
		}
		if err := f(it.Key(), val); err != nil {
			it.Close() //nolint:errcheck // the first error counts
			return err
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return &readError{from[0], err}
	}
	return nil
}

// load reads all sessions and their progress. bad is called for unreadable records; if it is nil, load returns the
// first error.
func (v *View) load(bad func(key []byte, err error)) error {
	v.sessions = map[uint64]*viewedSession{}
	fault := func(key []byte, err error) error {
		if bad == nil {
			return fmt.Errorf("%s: %w", v.describe(key), err)
		}
		bad(key, err)
		return nil
	}
	err := v.each('s', func(key, val []byte) error {
		var q queue
		if len(key) != 9 {
			return fault(key, errShort)
		}
		if err := q.parseRecord(val); err != nil {
			return fault(key, err)
		}
		v.sessions[sidOf(key)] = &viewedSession{id: q.ClientID()}
		return nil
	})
	if err != nil {
		return err
	}
	err = v.each('a', func(key, val []byte) error {
		last, beyond, err := parseCursor(val)
		if err != nil || len(key) != 9 {
			return fault(key, errShort)
		}
		if s := v.sessions[sidOf(key)]; s != nil {
			s.cursor, s.finished = last, beyond
		}
		return nil
	})
	if err != nil {
		return err
	}
	return v.each('o', func(key, val []byte) error {
		lsn, x, err := parseSent(key, val)
		if err != nil {
			return fault(key, err)
		}
		if s := v.sessions[sidOf(key)]; s != nil {
			if s.out == nil {
				s.out = map[uint64]sent{}
			}
			s.out[lsn] = x
		}
		return nil
	})
}

// done reports whether the session has finished a message.
func (s *viewedSession) done(lsn uint64) bool {
	if lsn <= s.cursor {
		return true
	}
	for _, b := range s.finished {
		if b.first <= lsn && lsn <= b.last {
			return true
		}
	}
	return false
}

// parseSent decodes the record of a QoS 2 message in flight.
func parseSent(key, val []byte) (lsn uint64, x sent, err error) {
	if len(key) != 11 {
		return 0, sent{}, errShort
	}
	r := reader{b: val}
	x = sent{id: uint16(key[9])<<8 | uint16(key[10]), recorded: r.byte() == 1}
	if lsn = r.uint(); r.bad || x.id == 0 {
		return 0, sent{}, errShort
	}
	return lsn, x, nil
}

// count counts the queued messages of each session. It only reads the records of targets, and skips the messages. bad
// is called for unreadable records; if it is nil, count returns the first error.
func (v *View) count(ctx context.Context, bad func(key []byte, err error)) error {
	it, err := v.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'m'}, UpperBound: []byte{'n'}})
	if err != nil {
		return &readError{'m', err}
	}
	defer it.Close() //nolint:errcheck // checked below
	for _, s := range v.sessions {
		s.n, s.bytes = 0, 0
	}
	for ok := it.First(); ok && ctx.Err() == nil; {
		n, err := v.countGroup(it)
		switch {
		case err == nil:
			ok = it.SeekGE(messageKey(sidOf(it.Key())+n, kindTargets))
			continue
		case it.Error() != nil:
			return &readError{'m', it.Error()}
		case bad == nil:
			return fmt.Errorf("%s: %w", v.describe(it.Key()), err)
		case !errors.Is(err, errNoTargets): // reported by queueDumper
			bad(it.Key(), err)
		}
		ok = it.Next()
	}
	if err := it.Error(); err != nil {
		return &readError{'m', err}
	}
	return ctx.Err()
}

// countGroup counts the messages in the record of targets at the iterator's position. n is the number of entries of the
// group.
func (v *View) countGroup(it *pebble.Iterator) (n uint64, err error) {
	if key := it.Key(); len(key) != 10 || key[9] != kindTargets {
		return 0, errNoTargets
	}
	val, err := it.ValueAndErr()
	if err != nil {
		return 0, err
	}
	first := sidOf(it.Key())
	n, err = eachTarget(val, func(place uint64, size uint32, sid uint64, _ deliveryOpts) {
		if s := v.sessions[sid]; s != nil && !s.done(first+place) {
			s.n++
			s.bytes += int64(size)
		}
	})
	if err != nil || n == 0 {
		return 0, errShort
	}
	return n, nil
}

// errNoTargets is returned for a message that no record of targets names.
var errNoTargets = errors.New("the message is in no record of targets")

// Holder is a session with the number and size of its unfinished messages.
type Holder struct {
	ClientID string `json:"client_id"`
	Messages int    `json:"messages"`
	Bytes    int64  `json:"bytes"`
}

// Holders yields every session.
func (v *View) Holders(ctx context.Context, yield func(Holder)) error {
	if err := v.load(nil); err != nil {
		return err
	}
	if err := v.count(ctx, nil); err != nil {
		return err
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
	case k == 'r':
		return fmt.Sprintf("retained message of %q", key[1:])
	case k == 's' && len(key) == 9:
		return of()
	case k == 'a' && len(key) == 9:
		return "cursor of " + of()
	case isUserKey(key):
		return "user name of " + of()
	case k == 'u' && len(key) > 9:
		return fmt.Sprintf("subscription to %q of %s", key[9:], of())
	case k == 'd' && len(key) == 11:
		return fmt.Sprintf("inbound QoS 2 identifier %d of %s", uint16(key[9])<<8|uint16(key[10]), of())
	case k == 'o' && len(key) == 11:
		return fmt.Sprintf("outbound QoS 2 identifier %d of %s", uint16(key[9])<<8|uint16(key[10]), of())
	case k == 'm' && len(key) == 10 && key[9] == kindTargets:
		return fmt.Sprintf("targets of messages from %d on", sidOf(key))
	case k == 'm' && len(key) == 10:
		return fmt.Sprintf("message %d", sidOf(key))
	}
	return fmt.Sprintf("unknown record %x", key)
}

// open opens a file in the directory.
func (v *View) open(name string) (vfs.File, error) {
	f, err := v.fs.Open(v.fs.PathJoin(v.dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, errors.New("the file is missing")
	}
	return f, err
}

// eachOfSession calls f for the records of one session with a prefix.
func (v *View) eachOfSession(prefix byte, sid uint64, f func(key, val []byte) error) error {
	return v.eachBetween(sidKey(prefix, sid), sidKey(prefix, sid+1), f)
}
