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
	Rule     ruleFacts     `json:"rule,omitzero"`
	Ended    []Match       `json:"ended,omitempty"` // those that earlier sections lack
}

type deviceLine struct {
	Name string `json:"name,omitempty"`
	device
	Gaps []uint32 `json:"gaps,omitempty"`
	End  bool     `json:"end,omitempty"`
}

const deviceVersion = 1

// WatchesDevices reports whether the probe's kind monitors devices.
func (p *Probe) WatchesDevices() bool { return p.Kind == "silence" || p.Kind == "online" || p.IsRule() }

// tableKind tells which probes can use each other's devices.
func (p *Probe) tableKind() string {
	if p.IsRule() && p.Silent > 0 {
		return KindValue + " silent"
	}
	return p.Kind
}

// KnowsDevices reports whether there are devices to store.
func (p *Probe) KnowsDevices() bool {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.filter != ""
}

// spareLines is how many more lines than devices may be appended to the file of a rule.
const spareLines = 1000

// NeedsRewrite reports whether the regular save should write all devices. A rule appends all that a crash must not
// lose, so its file is rewritten only to shrink it.
func (p *Probe) NeedsRewrite() bool {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.filter != "" && (!p.IsRule() || t.appended > len(t.all)+spareLines)
}

// durableState is the part of a device's state that a crash must not lose.
type durableState struct {
	known, unheard, reported, gone bool
	stated                         bool
	stale                          int64
	step                           uint8
	told                           told
	good, over                     bool // of an observation
	replaced                       bool // the file has an earlier observation of the quantity
}

func (d *device) durableState() durableState {
	s := durableState{known: true, unheard: d.Unheard, reported: d.Reported, gone: d.Gone, step: d.step, told: d.Told}
	s.stated = d.Stated
	s.stale = d.Stale
	if d.Value != nil {
		s.good = d.Value.GoodAt != 0
		s.over = d.Value.Over
	}
	return s
}

// hasChanged reports whether the file lacks the device's durableState.
func (d *device) hasChanged() bool {
	now := d.durableState()
	return d.stored != now && (d.stored.known || !now.over)
}

// DevicesChanged reports whether a device has appeared, failed, returned or been forgotten since the last write, or
// whether its absence has grown by a step.
func (p *Probe) DevicesChanged() bool {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.all {
		if d.hasChanged() {
			return true
		}
	}
	return t.emptyReported != t.emptyStored || t.rule.ruleFacts != t.rule.stored || t.endsStored < len(t.ended)
}

// WriteDevices writes the known devices for ReadDevices. The probe continues to receive messages meanwhile.
func (p *Probe) WriteDevices(to io.Writer) error {
	return p.writeSection(to, true)
}

// AppendDevices writes only the devices that have changed since the last write. Its output must be appended to a file
// written by WriteDevices.
func (p *Probe) AppendDevices(to io.Writer) error {
	return p.writeSection(to, false)
}

func (p *Probe) writeSection(to io.Writer, whole bool) error {
	t := &p.listener.table
	w := bufio.NewWriter(to)
	e := json.NewEncoder(w)
	t.mu.Lock()
	var names []string
	for name, d := range t.all {
		if whole || d.hasChanged() {
			names = append(names, name)
		}
	}
	t.emptyStored = t.emptyReported
	t.rule.stored = t.rule.ruleFacts
	t.appended += len(names)
	if whole {
		t.appended = 0
		t.endsStored = 0
	}
	head := deviceHead{deviceVersion, p.Name, p.tableKind(), t.filter, t.time(time.Now()), t.rule.ruleFacts, t.ended[t.endsStored:]}
	t.endsStored = len(t.ended)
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
				lines = append(lines, deviceLine{Name: name, device: d.clone(), Gaps: d.knownGaps(nil)})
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
		if head.Probe != p.Name || head.Kind != p.tableKind() { // written by another probe
			return nil
		}
		if err := t.readSection(d, head, p.IsRule()); err != nil {
			return err
		}
	}
	return nil
}

// readSection loads the devices in one section of a device file. The time since the section was written does not count
// as silence, because a device may have sent messages that the file does not record. mu is held.
func (t *deviceTable) readSection(d *json.Decoder, head deviceHead, isRule bool) error {
	t.setFilter(head.Filter)
	t.rule.ruleFacts = head.Rule
	for _, m := range head.Ended {
		t.noteEnd(m)
	}
	t.endsStored = len(t.ended)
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
		if l.Name == "" || isRule != (l.Value != nil) || (t.all[l.Name] == nil && !t.makeRoom()) {
			continue
		}
		if isRule && l.Value.Over {
			delete(t.all, l.Name)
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

// TakeDevices copies the known devices from the given probe, which p replaces. If the two probes are of different
// kinds, it only ends what the old one has reported.
func (p *Probe) TakeDevices(before *Probe) {
	before.JudgeWaiting()
	t := &p.listener.table
	old := &before.listener.table
	old.mu.Lock()
	defer old.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = slices.Clone(old.ended)
	if p.tableKind() != before.tableKind() {
		for name, d := range old.all {
			before.end(t, name, new(d.clone()), NotSelected, time.Now())
		}
		return
	}
	t.filter = old.filter
	t.listened = old.time(time.Now())
	t.all = make(map[string]*device, len(old.all))
	t.gone = slices.Clone(old.gone)
	for name, d := range old.all {
		t.all[name] = new(d.clone())
	}
	t.rule.ruleFacts = old.rule.ruleFacts
	t.joined = slices.Clone(old.joined)
	t.returned = slices.Clone(old.returned)
	t.removed = slices.Clone(old.removed)
}
