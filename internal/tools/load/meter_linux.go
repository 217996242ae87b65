package load

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of times in /proc, which is the same on all supported Linux systems.
const tick = 10 * time.Millisecond

// ProcessMeter returns a Meter for a running process on this machine.
func ProcessMeter(pid int) (Meter, error) {
	m := func() (cpu time.Duration, rss int64, err error) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, 0, err
		}
		cpu, rss, err = parseStat(stat, int64(os.Getpagesize()))
		// The process's CPU clock is finer than ticks. The clock ID is computed as in clock_getcpuclockid(3).
		if t := (unix.Timespec{}); unix.ClockGettime(int32(^pid<<3|2), &t) == nil {
			cpu = time.Duration(t.Nano())
		}
		return cpu, rss, err
	}
	_, _, err := m()
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("no process %d is running on this machine", pid)
	}
	return m, err
}

// parseStat returns utime, stime and rss from the content of /proc/PID/stat.
func parseStat(b []byte, page int64) (cpu time.Duration, rss int64, err error) {
	// The second field is the program's name in brackets, and may hold anything.
	i := bytes.LastIndexByte(b, ')')
	f := strings.Fields(string(b[i+1:]))
	const utime, stime, pages = 14 - 3, 15 - 3, 24 - 3
	if i < 0 || len(f) <= pages {
		return 0, 0, errors.New("read stat: too few fields")
	}
	var v [3]int64
	for k, at := range []int{utime, stime, pages} {
		if v[k], err = strconv.ParseInt(f[at], 10, 64); err != nil {
			return 0, 0, fmt.Errorf("read stat: %w", err)
		}
	}
	return time.Duration(v[0]+v[1]) * tick, v[2] * page, nil
}
