//go:build !linux

package load

import (
	"errors"
)

// ProcessMeter is supported only on Linux.
func ProcessMeter(int) (Meter, error) {
	return nil, errors.New("resource usage is read from /proc, which requires Linux")
}
