package secret

import (
	"errors"
	"fmt"
	"os"
)

// CreateFile opens or creates a file for writing, and makes it accessible only to its owner. flag is os.O_APPEND or
// os.O_TRUNC.
func CreateFile(name string, flag int) (*os.File, error) {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		if err := file.Chmod(0o600); err != nil {
			return nil, errors.Join(fmt.Errorf("others can read %s: %w", name, err), file.Close())
		}
	}
	return file, nil
}
