package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// readAll reads r to the end. It fails if the input is too large; the parameter most gives the limit in bytes.
func readAll(r io.Reader, most int) ([]byte, error) {
	b, err := readable.All(r, most)
	return b, fileError(err)
}

// ReadLimited reads the named file. It fails if the file is too large; the parameter most gives the limit in bytes. The
// name "-" is an ordinary file name, not standard input.
func ReadLimited(name string, most int) ([]byte, error) {
	b, err := readable.File(name, most)
	return b, fileError(err)
}

func readSecret(name string) (string, error) {
	b, err := ReadLimited(name, maxSecret)
	return trimLineBreak(readable.Secret(b)), err
}

func trimLineBreak(s string) string { return strings.TrimSuffix(strings.TrimSuffix(s, "\n"), "\r") }

// fileError adds a hint and an exit code to an error from opening or reading a file. It returns nil if err is nil.
func fileError(err error) error {
	var h string
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(readable.TooLarge)):
		return withCode(exitLimit, err, "is it the right file?")
	case errors.Is(err, os.ErrNotExist):
		h = "check the path"
	case errors.Is(err, os.ErrPermission):
		h = "give this user read access to the file"
	}
	return withHint(err, h)
}

// CreateNew creates a file with the given content. If the file already exists, it returns an error with the given hint.
func CreateNew(name string, content []byte, mode fs.FileMode, hint string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return withHint(fmt.Errorf("%s already exists", name), hint)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil && mode != 0o600 {
		err = f.Chmod(mode)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// WriteJSON writes a value as a line of JSON.
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(phrase.Escaping(w))
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// ClosedPipe turns the error of a write to a closed pipe into errPipe.
func ClosedPipe(err error) error {
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe) {
		return errPipe
	}
	return err
}
