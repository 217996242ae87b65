package budget

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// OrMachine returns m if it sets a limit. Otherwise it returns half the memory of the machine or its control group,
// whichever is smaller, up to 1 GiB. In that case it reads system files.
func (m Memory) OrMachine() Memory {
	if m > 0 {
		return m
	}
	const plenty = 2 << 30
	return min(Ceiling(), plenty) / 2
}

// Available returns the budget of the program, or the Ceiling if that is lower. It reads system files.
func Available() Memory { return min(OfProgram(), Ceiling()) }

// Ceiling returns the memory of the machine or its control group, whichever is smaller, or math.MaxInt64 if neither is
// known. It reads system files.
func Ceiling() Memory {
	root := os.DirFS("/")
	machine, _ := OfMachine(root) // only Linux reports these two, and `myelin serve` logs their errors there
	group, _ := OfGroup(root)
	return min(cmp.Or(machine, math.MaxInt64), cmp.Or(Memory(group), math.MaxInt64))
}

// OfMachine returns the memory of a machine that runs Linux, or 0 and an error.
func OfMachine(root fs.FS) (Memory, error) {
	text, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return 0, err
	}
	var kib Memory
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil {
		return 0, fmt.Errorf("read proc/meminfo: %w", err)
	}
	return kib << 10, nil
}

// OfGroup returns the lowest memory limit among the program's control groups, or 0 if there is none. On error, it still
// returns the lowest limit that it could read.
func OfGroup(root fs.FS) (least int64, failure error) {
	note := func(name string) {
		text, err := fs.ReadFile(root, name)
		if errors.Is(err, fs.ErrNotExist) { // the group has no memory controller, or lies outside of the container
			return
		}
		if err != nil {
			failure = cmp.Or(failure, err)
			return
		}
		n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64) // else it is "max"
		isLimit := err == nil && n > 0 && n < 1<<60
		if isLimit && (least == 0 || n < least) {
			least = n
		}
	}
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if errors.Is(err, fs.ErrNotExist) {
		_, err = fs.Stat(root, "proc/self") // if /proc is mounted, the kernel has no control groups
	}
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(groups)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 {
			continue
		}
		base := "sys/fs/cgroup"
		files := []string{"memory.max", "memory.high"} // above memory.high, the kernel throttles the program
		if f[1] != "" {
			if !slices.Contains(strings.Split(f[1], ","), "memory") {
				continue
			}
			base = "sys/fs/cgroup/memory"
			files = []string{"memory.limit_in_bytes"}
		}
		for group := path.Clean("/" + f[2]); ; group = path.Dir(group) { // the limits of parent groups also apply
			for _, file := range files {
				note(path.Join(base, group, file))
			}
			if group == "/" {
				break
			}
		}
	}
	return least, failure
}
