package readable

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
)

// Limits for kinds of input that several packages read, in bytes.
const (
	MaxSmall = 1 << 20   // secrets, keys and options
	MaxLine  = 256 << 20 // a line of standard input that becomes a message: no MQTT packet holds more
	MaxList  = 32 << 20  // certificates and tokens
)

// TooLarge is the error for an input above its limit. Its value is that limit in bytes.
type TooLarge int

func (limit TooLarge) Error() string {
	if limit%(1<<20) == 0 {
		return fmt.Sprintf("it is larger than %d MiB", int(limit>>20))
	}
	return fmt.Sprintf("it is larger than %d bytes", int(limit))
}

// File reads a file of up to limit bytes. Errors are of type *fs.PathError.
func File(name string, limit int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	b, err := All(f, limit)
	if errors.Is(err, TooLarge(limit)) {
		err = &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return b, err
}

// All reads r to its end, and returns a TooLarge error if it exceeds limit bytes. A regular file that is too large is
// rejected without being read.
func All(r io.Reader, limit int) ([]byte, error) {
	if f, ok := r.(*os.File); ok && remaining(f) > int64(limit) {
		return nil, TooLarge(limit)
	}
	var parts [][]byte // joined only if all is well, because that doubles the memory
	for n := 0; n <= limit; {
		part, err := io.ReadAll(io.LimitReader(r, int64(min(limit+1-n, 1<<20))))
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
		n += len(part)
		if len(part) < 1<<20 && n <= limit {
			return bytes.Join(parts, nil), nil
		}
	}
	return nil, TooLarge(limit)
}

// remaining returns the number of unread bytes in a regular file, and 0 for other files.
func remaining(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return 0
	}
	at, _ := f.Seek(0, io.SeekCurrent) // 0 after an error
	return info.Size() - at
}

// Lines returns a function that reads the next line from r, without its line feed. A line may have up to limit bytes,
// and the last line need not end in a line feed. At the end of the input, the function returns io.EOF.
func Lines(r io.Reader, limit int) (next func() ([]byte, error)) {
	return CheckedLines(r, limit, func([][]byte, int) error { return nil })
}

// CheckedLines returns a function that reads the next line from r, up to limit bytes, and lets the caller reject a long
// line early. A long line is read in parts. After each part except the last, check receives the parts so far and their
// total size; an error from check aborts the read.
func CheckedLines(r io.Reader, limit int, check func(parts [][]byte, size int) error) (next func() ([]byte, error)) {
	b := bufio.NewReaderSize(r, 64<<10)
	return func() ([]byte, error) {
		var parts [][]byte // joined only if all is well, because a growing slice needs several times the memory
		for size := 0; ; {
			part, err := b.ReadSlice('\n')
			part = bytes.TrimSuffix(part, []byte("\n"))
			size += len(part)
			switch {
			case size > limit:
				return nil, TooLarge(limit)
			case errors.Is(err, bufio.ErrBufferFull):
				parts = append(parts, bytes.Clone(part))
				if err := check(parts, size); err != nil {
					return nil, err
				}
			case err != nil && (size == 0 || !errors.Is(err, io.EOF)):
				return nil, err
			case parts == nil:
				return append([]byte(nil), part...), nil
			default:
				return bytes.Join(append(parts, part), nil), nil
			}
		}
	}
}

// Conn wraps c so that at most limit bytes can be read from it in total.
func Conn(c net.Conn, limit int) net.Conn { return &limitedConn{c, limit, limit} }

type limitedConn struct {
	net.Conn
	limit, left int
}

func (c *limitedConn) Read(b []byte) (int, error) {
	if c.left == 0 {
		return 0, fmt.Errorf("read the answer: %w", TooLarge(c.limit))
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// Cause removes the operation and the path from an error, for messages that already name the file.
func Cause(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}
