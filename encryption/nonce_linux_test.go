package encryption

import (
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// inMemory returns the name of a new file for a shared series.
func inMemory(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "myelin-test")
	if err != nil {
		need.Lack(t, err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir + "/series"
}

// TestSharedSeries keeps one sender with rising numbers for successive programs, and repeats no nonce in programs that
// run at the same time, or after the machine has started again.
func TestSharedSeries(t *testing.T) {
	_, all := group(t, "heater")
	file := inMemory(t)
	used := nonces{}
	start := func() *Device {
		d := reopen(t, all[0])
		d.seriesFile = file
		return d
	}
	for range 2 {
		before := used.take(t, start(), 1)
		first := start()
		second := start()
		if h := used.take(t, first, 1); h.sender != before.sender || h.counter <= before.counter {
			t.Errorf("%+v follows %+v, want the same sender and a higher number", h, before)
		}
		used.take(t, second, 1)
		used.take(t, first, reserved+1)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReserveAtOnce(t *testing.T) {
	file := inMemory(t)
	var taken sync.Map
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 500 {
				if s, ok := reserveShared(file); ok {
					if _, twice := taken.Swap(s, true); twice {
						t.Errorf("%+v was reserved twice", s)
					}
				}
			}
		})
	}
	all.Wait()
}

// TestUnsafeSeriesFile does not use a file that could be set back.
func TestUnsafeSeriesFile(t *testing.T) {
	for name, change := range map[string]func(file string) error{
		"others can write it": func(file string) error { return os.Chmod(file, 0o666) },
		"a second name":       func(file string) error { return os.Link(file, file+"2") },
		"a symbolic link":     func(file string) error { return errors.Join(os.Rename(file, file+"2"), os.Symlink(file+"2", file)) },
	} {
		file := inMemory(t)
		if _, ok := reserveShared(file); !ok {
			t.Fatal("a new file is not used")
		}
		if err := change(file); err != nil {
			t.Fatal(err)
		}
		if s, ok := reserveShared(file); ok {
			t.Errorf("%s: got %+v, want no numbers", name, s)
		}
	}
}
