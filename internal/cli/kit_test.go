package cli

import (
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// someParts returns parts that do not import this package. The go command would compile the others once more for these
// tests, so the tests that need all parts are in test/parts.
func someParts() []part.Part { return []part.Part{users.Part(), diagnosis.Part()} }
