package monitor

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/internal/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/clock"
	"github.com/myelin-mqtt/myelin/internal/probe"
)

// Information about devices is stored in one file for each probe, below the folder of the history.
const (
	devicesFolder = "devices"
	keepDevices   = time.Minute
	// unusedDevices is how long the file of a removed probe is kept.
	unusedDevices = 30 * 24 * time.Hour
)

// deviceFile returns the file for a probe's devices. Its name is a hash, because the name of the probe may be too
// long or contain invalid characters.
func (m *Monitor) deviceFile(name string) string {
	sum := sha256.Sum256([]byte(name))
	return filepath.Join(m.history.Dir(), devicesFolder, hex.EncodeToString(sum[:8])+".jsonl")
}

// recallDevices loads the stored devices for new probes. Call it before they run.
func (m *Monitor) recallDevices(c *Config) {
	for _, e := range c.probes {
		m.mu.Lock()
		known := m.jobs[e.Name] != nil
		m.mu.Unlock()
		if known || !e.ready.WatchesDevices() {
			continue
		}
		f, err := os.Open(m.deviceFile(e.Name))
		if err == nil {
			err = errors.Join(e.ready.ReadDevices(f), f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.log.Warn("stored information about devices is damaged: some devices must be learned again", "probe", e.Name, "err", err)
		}
	}
}

// saveDevices stores the devices of all probes. Errors are only logged.
func (m *Monitor) saveDevices() {
	var all []*probe.Probe
	m.mu.Lock()
	for _, j := range m.jobs {
		if j.ready.WatchesDevices() {
			all = append(all, j.ready)
		}
	}
	m.mu.Unlock()
	for _, p := range all {
		if !p.KnowsDevices() {
			continue
		}
		if err := m.saveDevicesOf(p); err != nil {
			m.log.Error("cannot store information about devices", "probe", p.Name, "err", err)
		}
	}
}

func (m *Monitor) saveDevicesOf(p *probe.Probe) error {
	name := m.deviceFile(p.Name)
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(name, func(f *os.File) error { return p.WriteDevices(f) })
}

// tendDevices saves the devices regularly until over is closed, and then once more.
func (m *Monitor) tendDevices(over <-chan struct{}) {
	m.sweepDevices()
	for range clock.Ticks(over, keepDevices) {
		m.saveDevices()
	}
	m.saveDevices()
}

// closeProbes closes connections that probes keep between runs.
func (m *Monitor) closeProbes() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, j := range m.jobs {
		j.ready.Close()
	}
}

// sweepDevices removes old files of removed probes.
func (m *Monitor) sweepDevices() {
	dir := filepath.Join(m.history.Dir(), devicesFolder)
	files, err := os.ReadDir(dir)
	if err != nil {
		return // the folder does not exist yet, or saving will report the error
	}
	for _, f := range files {
		if i, err := f.Info(); err == nil && time.Since(i.ModTime()) > unusedDevices {
			_ = os.Remove(filepath.Join(dir, f.Name())) // it will be tried again
		}
	}
}
