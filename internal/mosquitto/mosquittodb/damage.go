package mosquittodb

import (
	"context"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Fault is an unreadable place in the file.
type Fault struct {
	Offset int64 // of the record
	What   string
}

// Error implements error.
func (f *Fault) Error() string { return fmt.Sprintf("byte %d: %s", f.Offset, f.What) }

// DamageError lists the unreadable places of a file.
type DamageError struct {
	Faults []*Fault // the first maxFaults faults
	N      int      // total number of faults
}

// maxFaults limits DamageError.Faults.
const maxFaults = 100

// Error implements error.
func (e *DamageError) Error() string { return "the file is damaged in " + phrase.Count(e.N, "place") }

// Hint suggests what to do.
func (e *DamageError) Hint() string {
	return saveHint + "; --skip-damaged imports what can be read"
}

// add counts a fault, and lists it if there is room.
func (e *DamageError) add(f *Fault) {
	e.N++
	if e.N <= maxFaults {
		e.Faults = append(e.Faults, f)
	}
}

// maxKind is an upper bound on plausible record kinds. It leaves room for kinds that a newer Mosquitto may add.
const maxKind = 32

// plausible reports whether a record may begin at an offset, and where the next one would begin.
func (f *file) plausible(at int64) (next int64, ok bool, err error) {
	if at+recordHead > f.size {
		return 0, false, nil
	}
	kind, n, err := f.head(at, sequential)
	next = at + recordHead + n
	validKind := kind > 0 && kind < maxKind
	validSize := n > 0 && n <= maxRecord && next <= f.size
	return next, validKind && validSize, err
}

// resume searches forward for the next record after a damaged area. It returns the first offset with a plausible record
// that is followed by another plausible record or by the end of the file.
func (f *file) resume(ctx context.Context, from int64) (int64, error) {
	for at := from; at < f.size; at++ {
		if at%sequential == 0 && ctx.Err() != nil {
			return 0, ctx.Err()
		}
		next, ok, err := f.plausible(at)
		if ok && next < f.size {
			_, ok, err = f.plausible(next)
		}
		if ok || err != nil {
			return at, err
		}
	}
	return f.size, nil
}
