package history

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// Check reads all history files in dir, and calls damaged for each file that is corrupt, or that is listed in the
// ledger but missing. ledger holds the ledger's keys. Check changes nothing, so a broker may be using the folder.
func Check(ctx context.Context, dir string, ledger []string, damaged func(name string, err error)) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d := newDecoder()
	found := map[string]bool{}
	var oldest uint64
	for _, e := range entries {
		f, ok := parseName(e.Name())
		if !ok || ctx.Err() != nil {
			continue
		}
		found[f.name] = true
		oldest = min(cmp.Or(oldest, f.end), f.end)
		if err := d.check(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may have been pruned
			damaged(e.Name(), err)
		}
	}
	for _, key := range ledger {
		// The ledger may still have files that were pruned.
		if f, ok := parseName(path.Base(key)); ok && !found[f.name] && f.end > oldest && ctx.Err() == nil {
			damaged(f.name, errors.New("it is missing"))
		}
	}
	return ctx.Err()
}

func (d *decoder) check(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // it was only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	x, err := d.index(f, info.Size())
	for _, b := range x.blocks {
		plain, unreadable := d.unpack(f, b)
		_, invalid := parseBlock(nil, plain, b.runs, &Query{Filter: "#"})
		err = cmp.Or(err, unreadable, invalid)
	}
	return err
}
