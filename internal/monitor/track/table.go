package track

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Table holds the entries of one probe, and its connection. It survives reconnects and configuration changes, and is
// saved to a file to survive restarts. E is the entry of a kind.
//
// A kind embeds a Table, and calls Init. The table's lock also guards the kind's own state. Methods whose comment says
// "The table is locked" leave the locking to their caller.
type Table[E any, P Device[E]] struct {
	probe   *probe.Probe
	matchOf func(name string, d P) probe.Match
	conn    connection

	sync.Mutex        // guards the fields below
	Filter     string // to which the names belong, empty without devices
	All        map[string]P
	gone       []string // names of removed devices, oldest first; some may have returned
	tooMany    bool     // a device was ignored because the table is full, and it is still full
	Changes    Changes
	listeningClock

	// The head of the file has Facts. A change of either field makes DevicesChanged true.
	Facts         RuleFacts
	EmptyReported bool // a run has failed because no device was heard

	ended []probe.Match // not acknowledged yet, oldest first; see ends.go
	file  fileState
}

// Changes lists what has happened since the last run. A run takes and clears it.
type Changes struct {
	Joined   []string // new devices
	Returned []probe.Return
	Removed  []string // devices that were forgotten
}

// Init binds the table to its probe. matchOf describes an entry that a run has reported; the table is locked.
func (t *Table[E, P]) Init(p *probe.Probe, matchOf func(name string, d P) probe.Match) {
	t.probe = p
	t.matchOf = matchOf
	t.All = map[string]P{}
}

const (
	// MaxDevices limits the devices that match a wildcard.
	MaxDevices = 100_000
	// BackWithin is how long devices may take to reconnect after the monitor has connected, because a restarted
	// broker may have lost retained messages.
	BackWithin = 5 * time.Minute
	// goneListed is the minimum time that a forgotten device stays listed after its last message.
	goneListed = 30 * 24 * time.Hour
)

// Begin starts the listening clock when the probe has connected. The last argument lists the devices that the
// configuration requires.
func (t *Table[E, P]) Begin(now time.Time, filter string, named []string) {
	t.Lock()
	defer t.Unlock()
	t.setFilter(filter)
	t.since = now
	for name, d := range t.All {
		e := d.entry()
		e.fresh = false
		e.Seen = false
		e.Named = false
		if e.Unheard && !slices.Contains(named, name) {
			t.EndReport(name, d, probe.NotSelected, "", now)
			delete(t.All, name)
		}
	}
	for _, name := range named {
		d := t.All[name]
		if d == nil {
			d = t.Add(name, now)
		}
		d.entry().Named = true
		d.entry().Gone = false // it must be there
	}
}

// End stops the listening clock, so that the time without a connection does not count as a device's silence.
func (t *Table[E, P]) End(now time.Time) {
	t.Lock()
	defer t.Unlock()
	t.listened = t.ListeningTime(now)
	t.since = time.Time{}
}

// SetMaintenance implements Tracker.
func (t *Table[E, P]) SetMaintenance(within func(from, to time.Time) time.Duration) {
	t.Lock()
	defer t.Unlock()
	t.maintenance = within
}

// setFilter changes the filter. Devices that still match are kept under their new names. The table is locked.
func (t *Table[E, P]) setFilter(filter string) {
	if t.Filter == filter {
		return
	}
	before := t.Filter
	old := t.All
	t.Filter = filter
	t.All = map[string]P{}
	t.gone = nil
	for was, d := range old {
		heard := TopicOf(before, was)
		if !IsDevice(filter, heard) {
			t.EndReport(was, d, probe.NotSelected, "", time.Now())
			continue
		}
		name := DeviceName(filter, heard)
		if name != was && d.entry().Reported {
			t.NoteEnd(t.matchOf(was, d).Ending(probe.NotSelected, "it is now called "+name, time.Now()))
		}
		t.All[name] = d
		if d.entry().Gone {
			t.gone = append(t.gone, name)
		}
	}
	if len(t.All) == 0 {
		t.listened = 0
	}
}

// Add adds or replaces a device, even if the table is full. The table is locked.
func (t *Table[E, P]) Add(name string, now time.Time) P {
	d := P(new(E))
	*d.entry() = Entry{Listened: t.ListeningTime(now), Unheard: true}
	t.All[strings.Clone(name)] = d // release the memory of the longer text
	return d
}

// Remove marks a device as gone, whose report has been ended. The table is locked.
func (t *Table[E, P]) Remove(name string, d P) {
	d.entry().Gone = true
	t.gone = append(t.gone, name)
	t.Changes.Removed = append(t.Changes.Removed, name)
	if len(t.gone) <= 2*len(t.All)+100 {
		return
	}
	// Drop the names that have returned or were forgotten. A name that appears several times keeps its last position.
	var left []string
	seen := make(map[string]bool, len(t.All))
	for _, name := range slices.Backward(t.gone) {
		if d := t.All[name]; d != nil && d.entry().Gone && !seen[name] {
			seen[name] = true
			left = append(left, name)
		}
	}
	slices.Reverse(left)
	t.gone = left
}

// StillMonitored expires a missing device if necessary, and reports whether the device is still monitored. The
// parameter missing is how long the device has been absent.
//
// A device expires in two steps. After ForgetAfter it is marked as forgotten, unless the configuration lists it. Later
// it is deleted from the table, unless it has a retained message. The table is locked.
func (t *Table[E, P]) StillMonitored(name string, d P, now time.Time, missing time.Duration) bool {
	e := d.entry()
	switch {
	case !e.Gone && !e.Named && t.probe.ForgetAfter > 0 && missing > t.probe.ForgetAfter:
		t.EndReport(name, d, probe.Forgotten, "", now)
		t.Remove(name, d)
	case e.Gone && !e.Seen && t.ConnectedFor(now) > BackWithin && t.ListeningTime(now)-e.Listened > goneListed:
		delete(t.All, name)
	}
	return !e.Gone
}

// makeRoom reports whether another device can be added. If necessary it deletes a forgotten one. The table is locked.
func (t *Table[E, P]) makeRoom() bool {
	for len(t.All) >= MaxDevices && len(t.gone) > 0 {
		if d := t.All[t.gone[0]]; d != nil && d.entry().Gone {
			delete(t.All, t.gone[0])
		}
		t.gone = t.gone[1:]
	}
	return len(t.All) < MaxDevices
}

// Admit is like Add, but returns nil if the device is new and the table is full. The table is locked.
func (t *Table[E, P]) Admit(name string, now time.Time) P {
	if t.All[name] == nil && !t.makeRoom() {
		t.tooMany = true
		return nil
	}
	return t.Add(name, now)
}

// HasRefused reports whether Admit has refused a device, and the given number of devices has filled the table ever
// since. The table is locked.
func (t *Table[E, P]) HasRefused(devices int) bool {
	t.tooMany = t.tooMany && devices >= MaxDevices
	return t.tooMany
}

// Hear records a message from a device. It returns the device and the time since the device's previous message. The
// device is nil if it is new and the table is full. A retained message may be old, so it adds the device but does not
// count as activity. The table is locked.
func (t *Table[E, P]) Hear(name string, at time.Time, retained bool) (d P, quiet time.Duration) {
	d = t.All[name]
	if d == nil {
		if d = t.Admit(name, at); d == nil {
			return nil, 0
		}
		t.Changes.Joined = append(t.Changes.Joined, name)
	}
	e := d.entry()
	e.Unheard = false
	e.Seen = true
	if retained {
		e.Retained = true
		return d, 0
	}
	quiet = t.ListeningTime(at) - e.Listened
	if e.Heard != 0 {
		quiet = time.Duration(at.UnixMilli()-e.Heard) * time.Millisecond
	}
	if e.Heard != 0 && e.fresh { // otherwise messages may have been missed in between
		e.addGap(uint32(min(max(quiet.Milliseconds(), 1), math.MaxUint32)))
	}
	e.fresh = true
	e.Heard = at.UnixMilli()
	e.Listened = t.ListeningTime(at)
	return d, quiet
}

func (t *Table[E, P]) table() *Table[E, P] { return t }

// TakeDevices implements Tracker.
func (t *Table[E, P]) TakeDevices(before Tracker) {
	before.JudgeWaiting()
	same, isSame := before.(interface{ table() *Table[E, P] })
	if !isSame || same.table().kind() != t.kind() {
		ended := before.FinalEnds()
		t.Lock()
		defer t.Unlock()
		t.ended = ended
		return
	}
	old := same.table()
	old.Lock()
	defer old.Unlock()
	t.Lock()
	defer t.Unlock()
	t.ended = old.Ended()
	t.Filter = old.Filter
	t.listened = old.ListeningTime(time.Now())
	t.gone = slices.Clone(old.gone)
	for name, d := range old.All {
		t.All[name] = new(*d)
	}
	t.Facts = old.Facts
	t.Changes = Changes{slices.Clone(old.Changes.Joined), slices.Clone(old.Changes.Returned), slices.Clone(old.Changes.Removed)}
}
