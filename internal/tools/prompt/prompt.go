// Package prompt reads passwords from a terminal.
package prompt

import (
	"context"
	"os"

	"golang.org/x/term"

	"github.com/myelin-mqtt/myelin/internal/base/background"
)

// Password reads a line from the terminal with echo turned off. It restores the echo even if ctx is cancelled first.
func Password(ctx context.Context, terminal *os.File) ([]byte, error) {
	fd := int(terminal.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	defer term.Restore(fd, before) //nolint:errcheck // it fails only if the terminal is gone
	return background.Await(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
}
