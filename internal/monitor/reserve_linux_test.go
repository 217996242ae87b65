package monitor

import (
	"os"
	"syscall"
	"testing"
	"time"
)

func TestARuleHasSpaceForMatchesOnAFullDisk(t *testing.T) {
	other, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := syscall.Fallocate(int(other.Fd()), 0, 0, 1<<20); err != nil || allocatedOf(t, other.Name()).Blocks < 1<<11 {
		t.Skip("this file system reserves no space:", err)
	}
	inHome(t, detectors, func(h *home) {
		h.publish("z/attic", `{"smoke":false}`)
		h.expect(30 * time.Second)
		if s := allocatedOf(h.T, h.Monitor.deviceFile("detectors").Name); s.Blocks*512-s.Size < 16<<10 {
			h.Errorf("got %d blocks for %d bytes, want 16 KiB to spare", s.Blocks, s.Size)
		}
	})
}

func allocatedOf(t *testing.T, name string) (s syscall.Stat_t) {
	if err := syscall.Stat(name, &s); err != nil {
		t.Fatal(err)
	}
	return s
}
