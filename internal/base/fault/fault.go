// Package fault describes errors in the files and settings that people write. Up to 1000 errors are reported at once,
// each with its location and a hint.
package fault

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Fault is a single error in a file or setting, with its location and a hint.
type Fault struct {
	Where string // a file, a name in the environment, or a flag such as --listen; "": nowhere in particular
	Line  int    // of the file; 0: the file as a whole
	What  string // in lower case
	Hint  string // what to try; may be empty
}

// Place returns the place of the fault, such as myelin.yaml:12.
func (f Fault) Place() string {
	if f.Line == 0 {
		return f.Where
	}
	return fmt.Sprintf("%s:%d", f.Where, f.Line)
}

// With returns a fault with the same location as f and the given message and hint.
func (f Fault) With(what, hint string) Fault {
	f.What = what
	f.Hint = hint
	return f
}

// String returns the fault on one line, without its hint.
func (f Fault) String() string {
	if f.Where == "" {
		return f.What
	}
	return f.Place() + ": " + f.What
}

// Faults is a list of faults. A non-empty list can be used as an error.
type Faults []Fault

// Error returns one line for each fault.
func (fs Faults) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.String()
	}
	return strings.Join(lines, "\n")
}

// Log writes one line for each fault, with its hint. log is a method of a slog.Logger, such as Warn.
func (fs Faults) Log(log func(message string, args ...any), message string) {
	for _, f := range fs {
		log(message, "err", f.String(), "hint", f.Hint)
	}
}

// Enough reports whether the list is so long that a parser should stop looking for more faults. A file with that many
// faults is probably the wrong kind of file, and collecting millions of faults would exhaust memory.
func (fs Faults) Enough() bool { return len(fs) >= 1000 }

// Sort orders the faults of one file by line. Faults without a line come last.
func (fs Faults) Sort() {
	slices.SortStableFunc(fs, func(a, b Fault) int {
		if a.Line == 0 || b.Line == 0 {
			return cmp.Compare(b.Line, a.Line)
		}
		return a.Line - b.Line
	})
}

// Err returns the faults as an error, or nil if there are none.
func (fs Faults) Err() error {
	if len(fs) == 0 {
		return nil
	}
	return fs
}

// Quote returns a value from a file in quotes, shortened if it is too long to read.
func Quote(v string) string { return strconv.Quote(phrase.Shorten(v, 60)) }
