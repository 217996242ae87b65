package cli

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// lookupUser finds an operating system user by name or numeric ID. A numeric ID need not be in the user database.
func lookupUser(name string) (*user.User, error) {
	u, err := user.Lookup(name)
	if err == nil {
		return u, nil
	}
	if _, errNumber := strconv.ParseUint(name, 10, 32); errNumber != nil {
		return nil, Usage(fmt.Sprintf("--user: %v", err), "specify the name or ID of a local user")
	}
	if u, err := user.LookupId(name); err == nil {
		return u, nil
	}
	return &user.User{Uid: name, Gid: name, Username: name}, nil // as in containers
}

// serviceUser guesses which system user runs the broker with the given configuration. It tries the user in the systemd
// unit, then the owner of the data directory, and returns "" if it cannot tell.
//
// It guesses only when run as root. For anybody else it returns "", because they may be running their own broker rather
// than the service.
func serviceUser(root fs.FS, file string, cfg config.Config) string {
	if os.Geteuid() != 0 {
		return ""
	}
	if at, err := filepath.Abs(file); err == nil && file != "" {
		if name := unitUser(root, at); name != "" {
			return name
		}
	}
	if cfg.Durability != "memory" {
		return ownerOf(cfg.Data)
	}
	return ""
}
