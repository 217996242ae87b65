package devices

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"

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

// load passes each value to take, which reports whether the value is valid. It skips damaged lines.
func (f *lineFile[T]) load(take func(T) bool) {
	file, err := os.Open(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		defer file.Close() //nolint:errcheck // it was only read
		err = readLines(file, take)
	}
	if err != nil {
		f.log.Warn("cannot read all stored "+f.holds, "file", f.name, "err", err, "hint", "restore the file, or remove it")
	}
}

func readLines[T any](from io.Reader, take func(T) bool) (damage error) {
	for next := readable.Lines(from, longestLine); ; {
		line, err := next()
		var value T
		isValid := json.Unmarshal(line, &value) == nil && take(value)
		if !isValid && len(bytes.TrimSpace(line)) > 0 {
			damage = errors.New("some of its lines are damaged, and are left out")
		}
		if errors.Is(err, io.EOF) {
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
	err := atomicfile.Replace(f.name, func(to *os.File) error {
		w := bufio.NewWriter(to)
		lines := json.NewEncoder(w)
		for _, value := range all {
			_ = lines.Encode(value) // Flush returns the error
		}
		return w.Flush()
	})
	if err != nil && !f.failed {
		f.log.Warn("cannot store the "+f.holds+"; trying again later", "file", f.name, "err", err)
	}
	f.failed = err != nil
}
