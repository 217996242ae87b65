package disk

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble reads its logs up to the first incomplete record and treats that as the end, unless it finds a sign that more
// was written. It finds few such signs in the last log, and does not look for them in the manifest. So a flipped bit
// could silently lose acknowledged messages. Therefore, the files are checked here before Pebble opens them: torn
// records are reported, and damage is an error. To make that possible, each group starts with a mark.

// DamageError is returned for a data directory with a damaged file.
type DamageError struct {
	File   string
	Offset int64 // of the unreadable record; -1 if it is unknown
	What   string
}

// Error implements error.
func (e *DamageError) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("%s is damaged: %s", e.File, e.What)
	}
	return fmt.Sprintf("%s is damaged at offset %d: %s", e.File, e.Offset, e.What)
}

// Hint suggests what to do.
func (e *DamageError) Hint() string {
	return "copy the directory, run `myelin store check`, check the disk, and restore a backup or the output of `myelin store dump`"
}

// Values of DamageError.What.
const (
	whatFollowed = "a record cannot be read, although later records show that it was written completely"
	whatFlipped  = "a bit of a record has changed, or its length"
	whatUnended  = "a closed log has no end"
)

// tornTail is the end of a file that was torn by a crash and is ignored.
type tornTail struct {
	file   string
	what   string
	offset int64 // where the torn part begins
	size   int64
}

// inspection checks the files that Pebble will read.
type inspection struct {
	dir    string
	fs     FS
	report func(tornTail)
}

// inspect checks the manifest and the logs that will be read, and reports torn records. It changes nothing.
func (e *Engine) inspect() error {
	if err := checkDatabase(e.o.Dir, e.o.FS); err != nil {
		return err
	}
	if !e.o.restoring {
		if err := checkWhole(e.o.Dir, e.o.FS); err != nil {
			return err
		}
	}
	return inspect(e.o.Dir, e.o.FS, func(c tornTail) {
		e.log.Warn(c.what, "file", c.file, "offset", c.offset, "bytes", c.size)
	})
}

func inspect(dir string, in FS, tell func(tornTail)) error {
	e := &inspection{dir, in, tell}
	desc, err := pebble.Peek(dir, in)
	if err != nil {
		return fmt.Errorf("look at the directory: %w", err)
	}
	if !desc.Exists {
		return nil
	}
	if err := e.options(desc.OptionsFilename); err != nil {
		return err
	}
	logs, err := e.needed(desc.ManifestFilename)
	if err != nil {
		return err
	}
	for i, n := range logs {
		if err := e.log(n, i == len(logs)-1); err != nil {
			return err
		}
	}
	return nil
}

// needed checks the manifest and returns the numbers of the logs that will be read.
func (e *inspection) needed(manifest string) ([]uint64, error) {
	least := uint64(0)
	m := &logScan{in: e.fs, name: manifest, manifest: true, record: func(head []byte) {
		if n := firstLog(head); n > 0 {
			least = n
		}
	}}
	if err := m.run(); err != nil {
		return nil, err
	}
	if m.records == 0 && m.damage == "" {
		m.bad, m.damage = 0, "it has no record"
	}
	if err := m.err(); err != nil {
		return nil, err
	}
	e.reportTorn(m, "a record of the manifest was torn and is cut")
	return e.logs(least)
}

// options checks the file with the settings that Pebble used for the other files. It has no checksum, and Pebble's
// errors do not name it.
func (e *inspection) options(name string) error {
	if name == "" {
		return nil
	}
	f, err := e.fs.Open(name)
	if err != nil {
		return fmt.Errorf("open %s: %w", name, err)
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	o := new(pebble.Options)
	o.EnsureDefaults()
	if err := o.CheckCompatibility(e.dir, string(text)); err != nil {
		return &DamageError{File: name, Offset: -1, What: err.Error()}
	}
	return nil
}

// log checks a log. Only the last one may end with a torn record.
func (e *inspection) log(n uint64, last bool) error {
	s := &logScan{in: e.fs, name: e.fs.PathJoin(e.dir, logName(n)), num: uint32(n)}
	if err := s.run(); err != nil {
		return err
	}
	if err := s.err(); err != nil {
		return err
	}
	switch {
	case s.closed:
		return nil
	case last:
		e.reportTorn(s, "a record of the log was torn and is cut")
		return nil
	case s.records == 0:
		return nil
	}
	if s.bad < 0 {
		s.bad = s.block
	}
	return &DamageError{File: s.name, Offset: s.bad, What: whatUnended}
}

// reportTorn reports a torn record, if there is one.
func (e *inspection) reportTorn(s *logScan, what string) {
	if from, n := s.torn(); n > 0 {
		e.report(tornTail{file: s.name, what: what, offset: from, size: n})
	}
}

func logName(n uint64) string { return fmt.Sprintf("%06d.log", n) }

// logs returns the numbers of the write-ahead logs, starting with least, in order.
func (e *inspection) logs(least uint64) (all []uint64, err error) {
	names, err := e.fs.List(e.dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", e.dir, err)
	}
	for _, name := range names {
		digits, ok := strings.CutSuffix(name, ".log")
		if n, err := strconv.ParseUint(digits, 10, 64); ok && err == nil && n >= least {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, cmp.Compare[uint64])
	return all, nil
}

// firstLog returns the number of the first log that is still needed, if the record of the manifest that starts with
// head contains it, and 0 otherwise.
func firstLog(head []byte) uint64 {
	const comparer, log = 1, 2 // the first two fields
	r := reader{b: head}
	field := r.uint()
	if field == comparer {
		r.bytes(r.count())
		field = r.uint()
	}
	if field != log {
		return 0
	}
	if n := r.uint(); !r.bad {
		return n
	}
	return 0
}

// damaged converts an error of Pebble that reports a damaged file to a DamageError.
func damaged(err error, dir string) error {
	if i := pebble.ExtractDataCorruptionInfo(err); i != nil {
		return &DamageError{File: i.Path, Offset: -1, What: i.Details.Error()}
	}
	if pebble.IsCorruptionError(err) {
		return &DamageError{File: "a file of " + dir, Offset: -1, What: err.Error()}
	}
	return err
}

// corrupt is called by Pebble when it finds a damaged file. The read that finds it fails and is reported separately;
// everything else continues. Each file is logged only once.
func (e *Engine) corrupt(i pebble.DataCorruptionInfo) {
	if _, known := e.corrupted.LoadOrStore(i.Path, true); !known {
		e.log.Error("a file of the store is damaged", "file", i.Path, "keys", i.Bounds.String(), "err", i.Details.Error())
	}
}
