package probe

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// deviceHead is the first line of a section in a device file. It is followed by one deviceLine for each device, and a
// final deviceLine with End set. The first section lists all devices. Each later section lists the devices whose
// durableState has changed since the previous section.
type deviceHead struct {
	Version  int           `json:"version"`
	Probe    string        `json:"probe"`
	Kind     string        `json:"kind"`
	Filter   string        `json:"filter"`
	Listened time.Duration `json:"listened"`
}

type deviceLine struct {
	Name string `json:"name,omitempty"`
	device
	Gaps []uint32 `json:"gaps,omitempty"`
	End  bool     `json:"end,omitempty"`
}

const deviceVersion = 1

// WatchesDevices reports whether the probe's kind monitors devices.
func (p *Probe) WatchesDevices() bool { return p.Kind == "silence" || p.Kind == "online" }

// KnowsDevices reports whether there are devices to store.
func (p *Probe) KnowsDevices() bool {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.filter != ""
}

// durableState is the part of a device's state that a crash must not lose.
type durableState struct{ known, unheard, reported, gone bool }

func (d *device) durableState() durableState {
	return durableState{known: true, unheard: d.Unheard, reported: d.Reported, gone: d.Gone}
}

// DevicesChanged reports whether a device has appeared, failed, returned or been forgotten since the last write.
func (p *Probe) DevicesChanged() bool {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.all {
		if d.stored != d.durableState() {
			return true
		}
	}
	return t.emptyReported != t.emptyStored
}

// WriteDevices writes the known devices for ReadDevices. The probe continues to receive messages meanwhile.
func (p *Probe) WriteDevices(to io.Writer) error {
	return p.writeSection(to, func(*device) bool { return true })
}

// AppendDevices writes only the devices that have changed since the last write. Its output must be appended to a file
// written by WriteDevices.
func (p *Probe) AppendDevices(to io.Writer) error {
	return p.writeSection(to, func(d *device) bool { return d.stored != d.durableState() })
}

func (p *Probe) writeSection(to io.Writer, wanted func(*device) bool) error {
	t := &p.listener.table
	w := bufio.NewWriter(to)
	e := json.NewEncoder(w)
	t.mu.Lock()
	var names []string
	for name, d := range t.all {
		if wanted(d) {
			names = append(names, name)
		}
	}
	t.emptyStored = t.emptyReported
	head := deviceHead{deviceVersion, p.Name, p.Kind, t.filter, t.time(time.Now())}
	t.mu.Unlock()
	if err := e.Encode(head); err != nil {
		return err
	}
	var lines []deviceLine
	for some := range slices.Chunk(names, 1000) {
		lines = lines[:0]
		t.mu.Lock()
		for _, name := range some {
			if d := t.all[name]; d != nil {
				d.stored = d.durableState()
				lines = append(lines, deviceLine{Name: name, device: *d, Gaps: d.knownGaps(nil)})
			}
		}
		t.mu.Unlock()
		for i := range lines {
			if err := e.Encode(&lines[i]); err != nil {
				return err
			}
		}
	}
	if err := e.Encode(deviceLine{End: true}); err != nil {
		return err
	}
	return w.Flush()
}

// ReadDevices loads the devices written by WriteDevices. Call it before the first run. After an error it keeps the
// devices read so far.
func (p *Probe) ReadDevices(from io.Reader) error {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	d := json.NewDecoder(bufio.NewReader(from))
	for first := true; first || d.More(); first = false {
		var head deviceHead
		if err := d.Decode(&head); err != nil {
			return fmt.Errorf("read the devices: %w", err)
		}
		if head.Version != deviceVersion {
			return fmt.Errorf("read the devices: unsupported version %d", head.Version)
		}
		if head.Probe != p.Name || head.Kind != p.Kind { // written by another probe
			return nil
		}
		if err := t.readSection(d, head); err != nil {
			return err
		}
	}
	return nil
}

// readSection loads the devices in one section of a device file. The time since the section was written does not count
// as silence, because a device may have sent messages that the file does not record. mu is held.
func (t *deviceTable) readSection(d *json.Decoder, head deviceHead) error {
	t.setFilter(head.Filter)
	if len(t.all) == 0 {
		t.all = map[string]*device{}
		t.listened = max(head.Listened, 0)
	}
	for {
		var l deviceLine
		err := d.Decode(&l)
		if l.End {
			return nil
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("read the devices, after %d: %w", len(t.all), err)
		}
		if l.Name == "" || (t.all[l.Name] == nil && !t.makeRoom()) {
			continue
		}
		l.Heard = max(l.Heard, 0)
		l.Away = max(l.Away, 0)
		l.Listened = t.listened - max(head.Listened-l.Listened, 0)
		l.stored = l.durableState()
		for _, gap := range l.Gaps {
			l.addGap(gap)
		}
		t.all[l.Name] = new(l.device)
		if l.Gone {
			t.gone = append(t.gone, l.Name)
		}
	}
}

// TakeDevices copies the known devices from the given probe, which p replaces. It does nothing if the two probes are of
// different kinds.
func (p *Probe) TakeDevices(before *Probe) {
	if p.Kind != before.Kind {
		return
	}
	t := &p.listener.table
	old := &before.listener.table
	old.mu.Lock()
	defer old.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.filter = old.filter
	t.listened = old.time(time.Now())
	t.all = make(map[string]*device, len(old.all))
	t.gone = slices.Clone(old.gone)
	for name, d := range old.all {
		t.all[name] = new(*d)
	}
	t.joined = slices.Clone(old.joined)
	t.returned = slices.Clone(old.returned)
	t.removed = slices.Clone(old.removed)
}
