package track

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

type bareEntry struct {
	Entry
	isStored bool
}

func (d *bareEntry) HasChanged() bool { return !d.isStored }
func (d *bareEntry) MarkStored()      { d.isStored = true }
func (d *bareEntry) IsOver() bool     { return false }

// TestDeviceComesAndGoes: a device that is removed and heard again for years takes no more memory.
func TestDeviceComesAndGoes(t *testing.T) {
	var table Table[bareEntry, *bareEntry]
	table.Init(&probe.Probe{Check: probe.Check{ForgetAfter: time.Second}}, nil)
	now := time.Now()
	for range 10_000 {
		d, _ := table.Hear("lamp", now, false)
		d.Gone = false
		if table.StillMonitored("lamp", d, now, time.Minute) {
			t.Fatal("the device is not forgotten")
		}
	}
	if n := len(table.gone); n > 1000 {
		t.Errorf("%d names are kept for one device", n)
	}
}

func TestASectionHasOnlyTheChangedDevices(t *testing.T) {
	var table, restarted Table[bareEntry, *bareEntry]
	table.Init(new(probe.Probe), nil)
	restarted.Init(new(probe.Probe), nil)
	var file bytes.Buffer
	for _, name := range []string{"lamp", "heater"} {
		table.Hear(name, time.Now(), false)
		_ = table.AppendDevices(&file) // a Buffer does not fail
	}
	if n := strings.Count(file.String(), `"name"`); n != 2 {
		t.Errorf("got %d lines of devices, want 2:\n%s", n, &file)
	}
	if err := restarted.ReadDevices(&file); err != nil || len(restarted.All) != 2 || restarted.DevicesChanged() {
		t.Errorf("got %v and the devices %v, want both unchanged", err, restarted.All)
	}
}
