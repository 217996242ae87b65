package history

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Check reads each block of each file in a folder, and calls damaged with the name of each file that has a fault. It
// changes nothing, so a broker may use the folder meanwhile.
func Check(ctx context.Context, dir string, damaged func(name string, err error)) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d := newDecoder()
	for _, e := range entries {
		if _, ok := parseName(e.Name()); !ok || ctx.Err() != nil {
			continue
		}
		if err := d.check(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may have been pruned
			damaged(e.Name(), err)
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
