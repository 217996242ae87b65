package daemon

import (
	"io/fs"
	"log/slog"
	"os"
	"runtime"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// hintProc is the hint for a file of /proc that cannot be read.
const hintProc = "let Myelin read /proc: mount it, and remove ProcSubset from the systemd unit"

// WarnOfSystem logs a warning if the memory limit or the time zone cannot be determined. It is for programs without a
// broker.
func WarnOfSystem(log *slog.Logger, env []string) {
	if runtime.GOOS == "linux" {
		warnOfUnknownGroup(log, env, os.DirFS("/"))
	}
	warnOfUnknownZone(log, env)
}

// warnBrokerOfSystem logs a warning if the available memory, the boot ID or the time zone cannot be determined.
func warnBrokerOfSystem(log *slog.Logger, c config.Config, env []string, root fs.FS) {
	if runtime.GOOS == "linux" {
		warnOfUnknownMemory(log, c, env, root)
		warnOfUnknownBoot(log, c, root)
	}
	warnOfUnknownZone(log, env)
}

// warnOfUnknownMemory logs a warning if a default limit depends on the memory of the control group or the machine, and
// that amount cannot be read.
func warnOfUnknownMemory(log *slog.Logger, c config.Config, env []string, root fs.FS) {
	if c.Broker.MaxMemory != 0 {
		return
	}
	limited := warnOfUnknownGroup(log, env, root)
	if limited || c.Node != "" || c.Broker.Retain.MaxBytes != 0 {
		return
	}
	if _, err := budget.OfMachine(root); err != nil {
		log.Warn("the memory of the machine is unknown, so retained messages may take more than it has", "err", err,
			"hint", "set limits.memory, or "+hintProc)
	}
}

// warnOfUnknownGroup logs if the memory limit of a control group is needed and cannot be read. It reports whether a
// memory limit is known.
func warnOfUnknownGroup(log *slog.Logger, env []string, root fs.FS) (limited bool) {
	if config.Getenv(env)("GOMEMLIMIT") != "" {
		return true
	}
	limit, err := budget.OfGroup(root)
	if err != nil {
		log.Warn("the memory limit of the container or service is unknown, so the program may exceed it and be killed", "err", err,
			"hint", "set GOMEMLIMIT or the broker's limits.memory, or let Myelin read /proc and /sys/fs/cgroup")
	}
	return limit > 0
}

// warnOfUnknownBoot logs if package clock cannot tell a restart of the broker from a restart of the machine.
func warnOfUnknownBoot(log *slog.Logger, c config.Config, root fs.FS) {
	if c.Durability == "memory" {
		return
	}
	if _, err := fs.ReadFile(root, "proc/sys/kernel/random/boot_id"); err != nil {
		log.Warn("the boot ID is unknown, so sessions may expire too early or too late if the clock is set while the broker is stopped",
			"err", err, "hint", hintProc)
	}
}

// warnOfUnknownZone logs if TZ has a name that Go does not know.
func warnOfUnknownZone(log *slog.Logger, env []string) {
	if err := clock.CheckZone(config.Getenv(env)("TZ")); err != nil {
		log.Warn("the time zone is unknown, so local times are in UTC", "err", err, "hint", "set TZ to a name such as Europe/Berlin")
	}
}

// warnOfUnknownSpace logs a warning if the file system of the data directory does not report its free space. The
// stores, the history and the forwards then run without the limits that depend on free space.
func warnOfUnknownSpace(log *slog.Logger, in vfs.FS, dir string) {
	if _, err := in.GetDiskUsage(dir); err != nil {
		log.Warn("the free space of the disk is unknown, so disk.min_free has no effect, and queues and the history may fill the disk",
			"data", dir, "err", err, "hint", "allow the system call statfs, or choose a directory on another file system with --data")
	}
}
