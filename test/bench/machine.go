//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Pin binds every thread of this process, and with them those that they start later, to one core.
func Pin(core int) error {
	var set unix.CPUSet
	set.Set(core)
	tasks, err := filepath.Glob("/proc/self/task/*")
	if err != nil {
		return fmt.Errorf("list threads: %w", err)
	}
	for _, t := range tasks {
		tid, err := strconv.Atoi(filepath.Base(t))
		if err != nil {
			return fmt.Errorf("list threads: %w", err)
		}
		if err := unix.SchedSetaffinity(tid, &set); err != nil {
			return fmt.Errorf("pin thread %d to core %d: %w", tid, core, err)
		}
	}
	return nil
}

// RaiseFiles allows as many open files as the system lets this process have, and returns how many that are. Brokers
// that are started later inherit it.
func RaiseFiles() (uint64, error) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 0, fmt.Errorf("read the limit of open files: %w", err)
	}
	// A privileged process may go beyond its hard limit.
	const wanted = 1 << 17
	if higher := (unix.Rlimit{Cur: wanted, Max: wanted}); l.Max < wanted && unix.Setrlimit(unix.RLIMIT_NOFILE, &higher) == nil {
		return wanted, nil
	}
	l.Cur = l.Max
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 0, fmt.Errorf("raise the limit of open files: %w", err)
	}
	return l.Cur, nil
}

// Cores returns the cores that this process may use.
func Cores() ([]int, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return nil, fmt.Errorf("list cores: %w", err)
	}
	var cores []int
	for i := range len(set) * 64 {
		if set.IsSet(i) {
			cores = append(cores, i)
		}
	}
	return cores, nil
}

// InMemory reports whether a directory is on a file system in memory.
func InMemory(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && (fs.Type == unix.TMPFS_MAGIC || uint32(fs.Type) == unix.RAMFS_MAGIC)
}

// LoadAverage returns the load average of the last minute.
func LoadAverage() float64 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(b), " ")
	v, _ := strconv.ParseFloat(first, 64)
	return v
}

// Machine describes the processor, its memory, and the kernel.
func Machine() (machine, kernel string) {
	cpuinfo, _ := os.ReadFile("/proc/cpuinfo") // without it the model is unknown
	model := cmp.Or(field(cpuinfo, "model name"), "unknown processor")
	var info unix.Sysinfo_t
	memory := ""
	if unix.Sysinfo(&info) == nil {
		memory = fmt.Sprintf(", %.0f GiB", float64(info.Totalram)*float64(info.Unit)/(1<<30))
	}
	var u unix.Utsname
	kernel = "unknown kernel"
	if unix.Uname(&u) == nil {
		kernel, _, _ = strings.Cut("Linux "+unix.ByteSliceToString(u.Release[:]), "-")
	}
	return fmt.Sprintf("%d cores of %s%s", runtime.NumCPU(), model, memory), kernel
}
