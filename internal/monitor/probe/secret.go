package probe

import (
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// maxSecret limits the size of a file with a secret, in bytes.
const maxSecret = 64 << 10

// ReadSecret reads a file with a secret, see readable.Secret. The caller removes the final line break.
func ReadSecret(name string) (string, error) {
	file, err := readable.File(name, maxSecret)
	return readable.Secret(file), err
}
