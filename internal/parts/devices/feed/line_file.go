package feed

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// lineFile stores values as JSON, one in a line. It is always written whole.
type lineFile[T any] struct {
	name   string
	holds  string // what the values are, for the log
	log    *slog.Logger
	failed bool // the last save has failed
}

const longestLine = 16 << 20

// load passes each value to take, which reports whether the value is valid. It skips damaged lines, and stops
// when ctx ends.
func (f *lineFile[T]) load(ctx context.Context, take func(T) bool) {
	f.removeUnfinished()
	file, err := os.Open(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		defer file.Close() //nolint:errcheck // it was only read
		err = readLines(ctx, file, take)
	}
	if err != nil {
		f.log.Warn("cannot read all stored "+f.holds, "file", f.name, "err", err, "hint", "restore the file, or remove it")
	}
}

// removeUnfinished deletes what a crash during a write has left.
func (f *lineFile[T]) removeUnfinished() {
	folder := filepath.Dir(f.name)
	names, _ := fs.Glob(os.DirFS(folder), "."+filepath.Base(f.name)+".[0-9]*") // the pattern is valid
	for _, name := range names {
		_ = os.Remove(filepath.Join(folder, name)) // it only takes space
	}
}

func readLines[T any](ctx context.Context, from io.Reader, take func(T) bool) (damage error) {
	for next := readable.Lines(from, longestLine); ; {
		line, err := next()
		var value T
		isValid := json.Unmarshal(line, &value) == nil && take(value)
		if !isValid && len(bytes.TrimSpace(line)) > 0 {
			damage = errors.New("some lines are damaged and were skipped")
		}
		if errors.Is(err, io.EOF) || ctx.Err() != nil {
			return damage
		} else if err != nil {
			return err
		}
	}
}

func (f *lineFile[T]) save(all []T) {
	if _, err := os.Stat(f.name); len(all) == 0 && err != nil {
		f.failed = false
		return
	}
	f.write(slices.Values(all))
}

func (f *lineFile[T]) write(all iter.Seq[T]) {
	err := atomicfile.Replace(f.name, func(to *os.File) error {
		w := bufio.NewWriterSize(to, 64<<10)
		lines := json.NewEncoder(w)
		for value := range all {
			if err := lines.Encode(value); err != nil {
				return err
			}
		}
		return w.Flush()
	})
	f.report(err)
}

// report takes the result of a write.
func (f *lineFile[T]) report(err error) {
	if err != nil && !f.failed {
		f.log.Warn("cannot store the "+f.holds+"; trying again later", "file", f.name, "err", err)
	}
	f.failed = err != nil
}
