package disk

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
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
	return "copy the directory, run `myelin store check`, check the disk, " +
		"and restore a backup or the output of `myelin store dump --secrets`"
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

// findings are the flaws of the files that Pebble will read.
type findings struct {
	torn        []tornTail
	damagedLogs []*logScan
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
	found, err := inspect(e.o.Dir, e.o.FS)
	for _, t := range found.torn {
		e.log.Warn(t.what, "file", t.file, "offset", t.offset, "bytes", t.size)
	}
	return err
}

// inspect checks the files that Pebble will read. It returns the first error, but continues after a damaged log.
func inspect(dir string, in FS) (found findings, err error) {
	desc, err := pebble.Peek(dir, in)
	if err != nil {
		return found, fmt.Errorf("look at the directory: %w", err)
	}
	if !desc.Exists {
		return found, nil
	}
	if err := checkOptions(dir, in, desc.OptionsFilename); err != nil {
		return found, err
	}
	least := uint64(0)
	m := &logScan{in: in, name: desc.ManifestFilename, manifest: true, record: func(head []byte) { least = cmp.Or(firstLog(head), least) }}
	if err := cmp.Or(m.run(), m.err()); err != nil {
		return found, err
	}
	if m.records == 0 {
		return found, &DamageError{File: m.name, What: "it has no record"}
	}
	found.addTorn(m, "a record of the manifest was torn and is cut")
	logs, err := listLogs(dir, in, least)
	if err != nil {
		return found, err
	}
	var damage error
	for i, n := range logs {
		s := &logScan{in: in, name: in.PathJoin(dir, logName(n)), num: uint32(n)}
		if err := s.run(); err != nil {
			return found, cmp.Or(damage, err)
		}
		last := i == len(logs)-1
		if !last {
			s.requireEnd()
		}
		if err := s.err(); err != nil {
			found.damagedLogs = append(found.damagedLogs, s)
			damage = cmp.Or(damage, err)
		} else if last && !s.closed && damage == nil {
			found.addTorn(s, "a record of the log was torn and is cut")
		}
	}
	return found, damage
}

// checkOptions checks the file with the settings that Pebble used for the other files. It has no checksum, and Pebble's
// errors do not name it.
func checkOptions(dir string, in FS, name string) error {
	if name == "" {
		return nil
	}
	f, err := in.Open(name)
	if err != nil {
		return fmt.Errorf("open %s: %w", name, err)
	}
	defer f.Close()
	text, err := readable.All(f, readable.MaxSmall)
	if errors.Is(err, readable.TooLarge(readable.MaxSmall)) {
		return &DamageError{File: name, Offset: -1, What: err.Error()}
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	o := new(pebble.Options)
	o.EnsureDefaults()
	if err := o.CheckCompatibility(dir, string(text)); err != nil {
		return &DamageError{File: name, Offset: -1, What: err.Error()}
	}
	return nil
}

// addTorn adds the torn record of a file, if there is one.
func (f *findings) addTorn(s *logScan, what string) {
	if from, n := s.torn(); n > 0 {
		f.torn = append(f.torn, tornTail{file: s.name, what: what, offset: from, size: n})
	}
}

func logName(n uint64) string { return fmt.Sprintf("%06d.log", n) }

// listLogs returns the numbers of the write-ahead logs, starting with least, in order.
func listLogs(dir string, in FS, least uint64) (all []uint64, err error) {
	names, err := in.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	for _, name := range names {
		digits, ok := strings.CutSuffix(name, ".log")
		if n, err := strconv.ParseUint(digits, 10, 64); ok && err == nil && n >= least {
			all = append(all, n)
		}
	}
	slices.Sort(all)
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
	return r.uint()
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
