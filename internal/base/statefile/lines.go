package statefile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Size is how much Decode has read, including empty and damaged lines. It tells an owner when to compact.
type Size struct{ Lines, Bytes int }

// Decode passes the value of each line to take, which reports whether the value is valid. It skips damaged lines, and
// returns an error at the end if there were any. It stops when ctx ends, and at a line longer than maxLine bytes.
func Decode[T any](ctx context.Context, from io.Reader, maxLine int, take func(*T) bool) (size Size, damage error) {
	for next := readable.Lines(from, maxLine); ctx.Err() == nil; {
		line, err := next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return size, err
		}
		size.Lines++
		size.Bytes += len(line) + 1
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if value := new(T); json.Unmarshal(line, value) != nil || !take(value) {
			damage = errors.New("some lines are damaged and were skipped")
		}
	}
	return size, damage
}

// Encode writes a line for each value.
func Encode[T any](to io.Writer, values iter.Seq[T]) error { return encode(to, "", values) }

// EncodeBatch is like Encode, but starts with a line feed, so that the lines can follow a torn one.
func EncodeBatch[T any](to io.Writer, values iter.Seq[T]) error { return encode(to, "\n", values) }

func encode[T any](to io.Writer, start string, values iter.Seq[T]) error {
	w := bufio.NewWriterSize(to, 64<<10)
	_, _ = w.WriteString(start) // Flush returns the error
	lines := json.NewEncoder(w)
	for value := range values {
		if err := lines.Encode(value); err != nil {
			return err
		}
	}
	return w.Flush()
}
