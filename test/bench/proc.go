//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
)

// meter returns the broker's user and system CPU time since its last start, and its resident memory.
func (p *process) meter() (cpu time.Duration, rss int64, err error) {
	m, err := load.ProcessMeter(p.pid())
	if err != nil {
		return 0, 0, err
	}
	return m()
}

func (p *process) pid() int { return p.run.Load().cmd.Process.Pid }

// peak returns the broker's highest resident memory since its start.
func (p *process) peak() (int64, error) { return p.readBytes("status", "VmHWM") }

// private returns the broker's resident memory without the pages of mapped files.
func (p *process) private() (int64, error) { return p.readBytes("status", "RssAnon") }

// wrote returns the bytes that the broker has written so far, to files and to sockets.
func (p *process) wrote() (int64, error) { return p.readBytes("io", "wchar") }

// wroteToDisk returns the bytes of the pages that the broker has changed in files so far.
func (p *process) wroteToDisk() (int64, error) { return p.readBytes("io", "write_bytes") }

// wakeups returns how often the threads of the broker have been given a processor.
func (p *process) wakeups() (sum int64, _ error) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.pid())) // the pattern is valid
	if len(files) == 0 {
		return 0, errors.New("/proc has no schedstat of the broker")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		var ran, waited, turns int64
		if _, err := fmt.Sscan(string(text), &ran, &waited, &turns); err != nil {
			return 0, fmt.Errorf("read %s: %w", file, err)
		}
		sum += turns
	}
	return sum, nil
}

func (p *process) readBytes(file, name string) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.pid(), file))
	if err != nil {
		return 0, err
	}
	return parseBytes(b, name)
}

// parseBytes reads a field that is a number of bytes or of kB.
func parseBytes(text []byte, name string) (int64, error) {
	digits, kB := strings.CutSuffix(field(text, name), " kB")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s in /proc: %w", name, err)
	}
	if kB {
		n <<= 10
	}
	return n, nil
}

// field returns the value of the first line "name: value" in a file of /proc, or "".
func field(text []byte, name string) string {
	for line := range strings.Lines(string(text)) {
		if k, v, _ := strings.Cut(line, ":"); strings.TrimSpace(k) == name {
			return strings.TrimSpace(v)
		}
	}
	return ""
}
