package feed

import (
	"context"
	"io"
	"iter"
	"log/slog"
	"os"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/statefile"
)

// lineFile is a state file with values of one type. It is always written whole, and it logs its errors.
type lineFile[T any] struct {
	statefile.File
	values string // what they are called in the log
}

const longestLine = 16 << 20

func newLineFile[T any](name, values string, log *slog.Logger) *lineFile[T] {
	return &lineFile[T]{statefile.File{Name: name, Holds: "the " + values, Log: log}, values}
}

// load passes each value to take, as statefile.Decode does.
func (f *lineFile[T]) load(ctx context.Context, take func(*T) bool) {
	err := f.Load(func(from io.Reader) error {
		_, err := statefile.Decode(ctx, from, longestLine, take)
		return err
	})
	if err != nil {
		f.Log.Warn("cannot read all stored "+f.values, "file", f.Name, "err", err, "hint", "restore the file, or remove it")
	}
}

// save is like write, but creates no empty file.
func (f *lineFile[T]) save(all []T) {
	if _, err := os.Stat(f.Name); len(all) == 0 && err != nil {
		f.Report(nil)
		return
	}
	f.write(slices.Values(all))
}

func (f *lineFile[T]) write(all iter.Seq[T]) {
	f.Report(f.Replace(func(to *os.File) error { return statefile.Encode(to, all) }))
}
