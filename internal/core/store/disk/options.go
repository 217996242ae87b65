package disk

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Pebble writes its settings to a new file OPTIONS-N at each start, and refuses to start if it cannot parse the last
// one. The file holds no data, and the settings that matter never change. So Pebble gets an empty file instead of a
// damaged one, and replaces it as usual.

// SkipDamagedOptions returns a file system with which Pebble can open the database in dir even if its OPTIONS file is
// damaged. It logs the damage, and changes nothing on the disk.
func SkipDamagedOptions(in FS, dir string, log *slog.Logger) FS {
	desc, err := pebble.Peek(dir, in)
	if err != nil {
		return in // Pebble creates the directory, or reports the error
	}
	damage, ok := errors.AsType[*DamageError](checkOptions(dir, in, desc.OptionsFilename))
	if !ok {
		return in
	}
	log.Warn("a file of the store is damaged, but it holds no data", "file", damage.File, "err", damage.What, "hint", hintWrittenAgain)
	return emptiedFS{in, damage.File}
}

// checkOptions returns a *DamageError if Pebble's OPTIONS file is damaged. The file has no checksum, and Pebble's own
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
	if o.CheckCompatibility(dir, string(text)) != nil { // its error would quote the damaged bytes
		return &DamageError{File: name, Offset: -1, What: "it does not contain the settings of the database"}
	}
	return nil
}

// emptiedFS is a file system in which one file appears to be empty.
type emptiedFS struct {
	vfs.FS
	name string
}

// Unwrap implements vfs.FS.
func (x emptiedFS) Unwrap() vfs.FS { return x.FS }

// Open implements vfs.FS.
func (x emptiedFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if name == x.name {
		return vfs.NewMemFile(nil), nil
	}
	return x.FS.Open(name, o...)
}
