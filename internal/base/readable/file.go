package readable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// File reads a file of up to most bytes. Errors are of type *fs.PathError.
func File(name string, most int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	b, err := io.ReadAll(io.LimitReader(f, int64(most)+1))
	if len(b) > most {
		limit := fmt.Sprint(most, " bytes")
		if most%(1<<20) == 0 {
			limit = fmt.Sprint(most>>20, " MiB")
		}
		return nil, &fs.PathError{Op: "read", Path: name, Err: errors.New("it is larger than " + limit)}
	}
	return b, err
}

// Cause removes the operation and the path from an error, for messages that already name the file.
func Cause(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}
