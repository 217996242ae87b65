package track

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/statefile"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// The file of a probe consists of sections, as package statefile describes them. A section has a sectionHead, a line
// for each device, and a last line with End set. The first section lists all devices. Each later section lists the
// devices that have changed since the previous one.

const (
	fileVersion = 1
	// spareLines is how many more lines than devices may be appended to the file of a rule.
	spareLines = 1000
)

type sectionHead struct {
	Version  int           `json:"version"`
	Probe    string        `json:"probe"`
	Kind     string        `json:"kind"`
	Filter   string        `json:"filter"`
	Listened time.Duration `json:"listened"`
	Rule     RuleFacts     `json:"rule,omitzero"`
	Ended    []probe.Match `json:"ended,omitempty"` // those that earlier sections lack
}

// RuleFacts is what is stored about a rule as a whole. Package rule defines the contents.
type RuleFacts struct {
	Seen    string `json:"seen,omitempty"`    // the scope in which a value was seen
	Cleared string `json:"cleared,omitempty"` // the rule's only topic, if no value has come since it was cleared
	Stale   string `json:"stale,omitempty"`   // the hashes of retained messages that a later value has contradicted
}

// deviceLine is a line of a section. The fields of the device's entry stand between Name and Gaps.
type deviceLine struct {
	Name string   `json:"name,omitempty"`
	Gaps []uint32 `json:"gaps,omitempty"`
	End  bool     `json:"end,omitempty"`
}

// fileState is what the file has of a table, apart from its entries.
type fileState struct {
	facts         RuleFacts
	emptyReported bool
	ends          int // the first elements of Table.ended
	appended      int // devices since the file was written whole
}

// kind tells which probes can use each other's devices.
func (t *Table[E, P]) kind() string {
	if t.probe.IsRule() && t.probe.Silent > 0 {
		return probe.KindValue + " silent"
	}
	return t.probe.Kind
}

// KnowsDevices implements Tracker.
func (t *Table[E, P]) KnowsDevices() bool {
	t.Lock()
	defer t.Unlock()
	return t.Filter != ""
}

// NeedsRewrite implements Tracker. A rule appends all that a crash must not lose, so its file is rewritten only to
// shrink it.
func (t *Table[E, P]) NeedsRewrite() bool {
	t.Lock()
	defer t.Unlock()
	return t.Filter != "" && (!t.probe.IsRule() || t.file.appended > len(t.All)+spareLines)
}

// DevicesChanged implements Tracker.
func (t *Table[E, P]) DevicesChanged() bool {
	t.Lock()
	defer t.Unlock()
	for _, d := range t.All {
		if d.HasChanged() {
			return true
		}
	}
	return t.EmptyReported != t.file.emptyReported || t.Facts != t.file.facts || t.file.ends < len(t.ended)
}

// WriteDevices implements Tracker.
func (t *Table[E, P]) WriteDevices(to io.Writer) error { return t.writeSection(to, true) }

// AppendDevices implements Tracker.
func (t *Table[E, P]) AppendDevices(to io.Writer) error { return t.writeSection(to, false) }

func (t *Table[E, P]) writeSection(to io.Writer, whole bool) error {
	t.Lock()
	var names []string
	for name, d := range t.All {
		if whole || d.HasChanged() {
			names = append(names, name)
		}
	}
	t.file.emptyReported = t.EmptyReported
	t.file.facts = t.Facts
	t.file.appended += len(names)
	if whole {
		t.file.appended = 0
		t.file.ends = 0
	}
	head := sectionHead{fileVersion, t.probe.Name, t.kind(), t.Filter, t.ListeningTime(time.Now()), t.Facts, t.ended[t.file.ends:]}
	t.file.ends = len(t.ended)
	t.Unlock()
	return statefile.Encode(to, func(yield func(any) bool) {
		if !yield(head) {
			return
		}
		for _, name := range names {
			if line := t.lineOf(name); line != nil && !yield(line) {
				return
			}
		}
		yield(deviceLine{End: true})
	})
}

// lineOf returns the line of a device and marks it as stored. It returns nil if the device has been deleted.
func (t *Table[E, P]) lineOf(name string) joinedObjects {
	t.Lock()
	defer t.Unlock()
	d := t.All[name]
	if d == nil {
		return nil
	}
	d.MarkStored()
	return joinedObjects{deviceLine{Name: name}, *d, deviceLine{Gaps: d.entry().knownGaps(nil)}}
}

// joinedObjects encodes structs as one JSON object with the fields of all. A struct cannot embed a type parameter.
type joinedObjects []any

func (all joinedObjects) MarshalJSON() ([]byte, error) {
	var fields [][]byte
	for _, x := range all {
		object, err := json.Marshal(x)
		if err != nil {
			return nil, err
		}
		if inner := object[1 : len(object)-1]; len(inner) > 0 {
			fields = append(fields, inner)
		}
	}
	return fmt.Appendf(nil, "{%s}", bytes.Join(fields, []byte(","))), nil
}

// ReadDevices implements Tracker.
func (t *Table[E, P]) ReadDevices(from io.Reader) error {
	t.Lock()
	defer t.Unlock()
	lines := json.NewDecoder(bufio.NewReader(from))
	for first := true; first || lines.More(); first = false {
		var head sectionHead
		if err := lines.Decode(&head); err != nil {
			return fmt.Errorf("read the devices: %w", err)
		}
		if head.Version != fileVersion {
			return fmt.Errorf("read the devices: unsupported version %d", head.Version)
		}
		if head.Probe != t.probe.Name || head.Kind != t.kind() { // written by another probe
			return nil
		}
		if err := t.readSection(lines, head); err != nil {
			return fmt.Errorf("read the devices, after %d: %w", len(t.All), err)
		}
	}
	return nil
}

// readSection loads the devices in one section. The time since the section was written does not count as silence,
// because a device may have sent messages that the file does not record. The table is locked.
func (t *Table[E, P]) readSection(lines *json.Decoder, head sectionHead) error {
	t.setFilter(head.Filter)
	t.Facts = head.Rule
	for _, m := range head.Ended {
		t.NoteEnd(m)
	}
	t.file.ends = len(t.ended)
	if len(t.All) == 0 {
		t.listened = max(head.Listened, 0)
	}
	for {
		var text json.RawMessage
		var l deviceLine
		d := P(new(E))
		err := lines.Decode(&text)
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		}
		if err = cmp.Or(err, json.Unmarshal(text, &l), json.Unmarshal(text, d)); err != nil || l.End {
			return err
		}
		if d.IsOver() {
			delete(t.All, l.Name)
			continue
		}
		if l.Name == "" || (t.All[l.Name] == nil && !t.makeRoom()) {
			continue
		}
		e := d.entry()
		e.Heard = max(e.Heard, 0)
		e.Away = max(e.Away, 0)
		e.Listened = t.listened - max(head.Listened-e.Listened, 0)
		for _, gap := range l.Gaps {
			e.addGap(gap)
		}
		d.MarkStored()
		t.All[l.Name] = d
		if e.Gone {
			t.gone = append(t.gone, l.Name)
		}
	}
}
