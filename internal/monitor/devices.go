package monitor

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/statefile"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// Information about devices is stored in one file for each probe, below the folder of the history.
const (
	devicesFolder    = "devices"
	saveDevicesEvery = 5 * time.Minute
	// unusedDevices is how long the file of a removed probe is kept.
	unusedDevices = 30 * 24 * time.Hour
	// ruleReserve is the disk space with which the file of a rule can take some 30 more matches on a full disk.
	ruleReserve = 16 << 10
)

// deviceFile returns the file for a probe's devices. Its name is a hash, because the name of the probe may be too
// long or contain invalid characters.
func (m *Monitor) deviceFile(name string) *statefile.File {
	sum := sha256.Sum256([]byte(name))
	return &statefile.File{Name: filepath.Join(m.store.Dir(), devicesFolder, hex.EncodeToString(sum[:8])+".jsonl")}
}

// ForgetDevice removes a device from the devices that a probe watches at this location, and saves the change.
func (m *Monitor) ForgetDevice(probeName, device string) error {
	j := m.allJobs()[probeName]
	if j == nil {
		return ErrNoProbe
	}
	if j.tracker == nil {
		return fmt.Errorf("forget %.100q: %w", device, track.ErrNoDevice)
	}
	if err := j.tracker.Forget(device); err != nil {
		return err
	}
	if err := m.saveDevicesOf(j); err != nil {
		return fmt.Errorf("the device was forgotten, but the change is not saved yet: %w", err)
	}
	return nil
}

// recallDevices loads the saved device list of each new probe in c. It must be called before these probes run.
func (m *Monitor) recallDevices(c *Config) {
	for _, e := range c.probes {
		if m.allJobs()[e.Name] != nil || e.tracker == nil {
			continue
		}
		if err := m.deviceFile(e.Name).Read(e.tracker.ReadDevices); err != nil {
			m.log.Warn("stored information about devices is damaged: some devices must be learned again", "probe", e.Name, "err", err)
		}
	}
}

// dropRemovedRules deletes the files of the rules that were among the earlier jobs, and have been removed. A rule that
// is added again would otherwise alert for values that have long been good.
func (m *Monitor) dropRemovedRules(earlier map[string]*job) {
	for name, j := range earlier {
		if j.IsRule() && m.allJobs()[name] == nil {
			m.removeDevices(name)
		}
	}
}

func (m *Monitor) removeDevices(probeName string) {
	m.savingDevices.Lock()
	defer m.savingDevices.Unlock()
	if err := os.Remove(m.deviceFile(probeName).Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Error("cannot delete the matches of a removed rule", "probe", probeName, "err", err)
	}
}

// saveDevices stores the devices of the probes that the callback selects. Errors are only logged.
func (m *Monitor) saveDevices(wanted func(track.Tracker) bool) {
	for _, j := range m.allJobs() {
		if j.tracker == nil || !wanted(j.tracker) {
			continue
		}
		if err := m.saveDevicesOf(j); err != nil {
			m.log.Error("cannot store information about devices", "probe", j.Name, "err", err)
		}
	}
}

func (m *Monitor) saveDevicesOf(j *job) error {
	m.savingDevices.Lock()
	defer m.savingDevices.Unlock()
	if m.allJobs()[j.Name] != j { // it has been replaced or removed
		return nil
	}
	return m.replaceDevices(j)
}

// saveDeviceChanges writes a probe's changed devices to disk after a run. This must happen before an alert reports the
// changes. Otherwise the monitor could forget a dead device in a crash, and wrongly resolve the device's alert. Nothing
// is written if no device has changed. Errors are only logged.
func (m *Monitor) saveDeviceChanges(j *job) {
	if j.tracker == nil || !j.tracker.DevicesChanged() {
		return
	}
	m.savingDevices.Lock()
	defer m.savingDevices.Unlock()
	if m.allJobs()[j.Name] != j { // the file belongs to the job that has replaced j
		return
	}
	if j.appendable && m.deviceFile(j.Name).AppendSection(j.withReserve(j.tracker.AppendDevices)) == nil {
		return
	}
	m.logFailure("store the devices in", m.replaceDevices(j))
}

// retryDevices writes the files of devices whose last write has failed. Call it before the alerts are saved: after a
// crash, a stored alert would be resolved if the file of its probe lacked the cause.
func (m *Monitor) retryDevices() {
	for _, j := range m.allJobs() {
		if !j.isUnsaved.Load() {
			continue
		}
		if err := m.saveDevicesOf(j); err != nil {
			m.logFailure("store the devices in", err)
			return
		}
	}
}

// replaceDevices writes a new file with all devices of a probe. savingDevices is held.
func (m *Monitor) replaceDevices(j *job) error {
	file := m.deviceFile(j.Name)
	err := os.MkdirAll(filepath.Dir(file.Name), 0o700)
	if err == nil {
		err = file.Replace(j.withReserve(j.tracker.WriteDevices))
	}
	j.appendable = err == nil
	j.isUnsaved.Store(err != nil)
	return err
}

// withReserve extends a write so that it keeps ruleReserve behind the file of a rule. A value is sent only once, so a
// restart would lose its match.
func (j *job) withReserve(write func(io.Writer) error) func(*os.File) error {
	return func(f *os.File) error {
		if j.IsRule() {
			defer reserveSpace(f, ruleReserve)
		}
		return write(f)
	}
}

// tendDevices saves the devices regularly until ctx ends, and then once more.
func (m *Monitor) tendDevices(ctx context.Context) {
	m.sweepDevices()
	for range clock.Ticks(ctx.Done(), saveDevicesEvery) {
		m.saveDevices(track.Tracker.NeedsRewrite)
	}
	for _, j := range m.allJobs() {
		if j.tracker != nil {
			j.tracker.JudgeWaiting()
		}
	}
	m.saveDevices(track.Tracker.KnowsDevices)
}

// sweepDevices removes old files of removed probes, and the temporary copies that a crash has left.
func (m *Monitor) sweepDevices() {
	m.savingDevices.Lock()
	defer m.savingDevices.Unlock()
	dir := filepath.Join(m.store.Dir(), devicesFolder)
	files, _ := os.ReadDir(dir) // the folder may not exist yet; saving reports other errors
	inUse := map[string]bool{}  // a quiet rule does not write its file
	for name := range m.allJobs() {
		inUse[filepath.Base(m.deviceFile(name).Name)] = true
	}
	for _, f := range files {
		isCopy := strings.HasPrefix(f.Name(), ".") && strings.Contains(f.Name(), ".jsonl.") // see package statefile
		if i, err := f.Info(); isCopy || (err == nil && !inUse[f.Name()] && time.Since(i.ModTime()) > unusedDevices) {
			_ = os.Remove(filepath.Join(dir, f.Name())) // it will be tried again
		}
	}
}

// RemoveDevice makes the selected probes forget a removed device. A change that cannot be saved now is saved after a
// later run.
func (m *Monitor) RemoveDevice(x track.Removal, selects func(probe string) bool) {
	for _, j := range m.allJobs() {
		if j.tracker == nil || !selects(j.Name) {
			continue
		}
		j.tracker.RemoveDevice(x)
		m.saveDeviceChanges(j)
	}
}
