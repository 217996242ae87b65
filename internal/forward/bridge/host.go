package bridge

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

// HostName returns the name of this machine, for Environment.Host.
func HostName() string {
	if name, err := os.Hostname(); err == nil {
		return name
	}
	return "myelin"
}

// KeepIdentity gives a standalone broker with a data directory an ID that survives restarts. The broker needs the ID to
// recognize its own messages when they come back through a ring of bridges. The ID includes the host name, so that
// machines cloned from one disk image get different IDs.
func KeepIdentity(b *broker.Broker, log *slog.Logger) {
	host := privileged.Of(b)
	if host.DataDir() == "" {
		return
	}
	random := host.Identity() // read first, so that concurrent calls write the same text
	name := filepath.Join(host.DataDir(), disk.IDFile)
	text, err := readable.File(name, 1<<10)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(text) == 0) {
		text = []byte(random)
		err = atomicfile.Write(name, text)
	}
	if err != nil {
		log.Warn("bridges see a new identity of this broker until its next start", "err", err)
		return
	}
	both, _ := json.Marshal([]string{string(text), HostName()}) // strings cannot fail
	host.SetIdentity(fmt.Sprintf("%x", sha256.Sum256(both))[:32])
}
