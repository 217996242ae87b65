package probe

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// deviceTable holds the devices that match the probe's topic filter. It survives reconnects and configuration changes,
// and is saved to a file to survive restarts.
//
// The silence of a device is measured in listening time, a clock that runs only while the probe could receive the
// device's messages. The clock stops while there is no connection, and during maintenance.
type deviceTable struct {
	mu       sync.Mutex // guards the fields below
	filter   string     // filter to which the names belong, empty without devices
	all      map[string]*device
	gone     []string // names of removed devices, oldest first; some may have returned
	listened time.Duration
	since    time.Time // start of the current connection, zero without one
	tooMany  bool      // a device was ignored because the table is full, and it is still full

	maintenance func(from, to time.Time) time.Duration // see SetMaintenance; may be nil
	deducted    time.Time                              // maintenance up to this time has been deducted from listened

	emptyReported bool // a run has failed because no device was heard
	emptyStored   bool // emptyReported at the last write to the file

	joined   []string // new devices since the last run
	returned []Return // recovered since the last run
	removed  []string // devices that were forgotten since the last run
	unclear  string   // the last state message that was not understood
	last     []string // names in the last result

	ended      []Match // not acknowledged yet, oldest first; see ends.go
	endsStored int     // how many of them are in the file

	appended int // devices that were appended to the file since it was written whole
	rule     ruleTable
}

// device is a known device, or one required by the configuration. Its exported fields are stored.
type device struct {
	Heard    int64         `json:"heard,omitempty"`    // time of the last message, Unix time in ms; 0 if there was none
	Away     int64         `json:"away,omitempty"`     // start of being offline, Unix time in ms; 0 if online
	Listened time.Duration `json:"listened,omitempty"` // listening time of the last message, or when it became known
	Reported bool          `json:"reported,omitempty"` // reported as silent or offline by a run
	Gone     bool          `json:"gone,omitempty"`     // forgotten; it is kept so that its retained message does not add it again
	Longer   bool          `json:"longer,omitempty"`   // was offline before it became known
	Retained bool          `json:"retained,omitempty"` // had a retained message, so there should be one
	Unheard  bool          `json:"unheard,omitempty"`  // not even a retained message was received
	Stated   bool          `json:"stated,omitempty"`   // has said that it is unavailable, so a connection is no recovery
	Stale    int64         `json:"stale,omitempty"`    // the Sighting.LastValue that does not end its reported silence
	Value    *observation  `json:"value,omitempty"`    // only in the table of a rule
	Told     told          `json:"told,omitzero"`      // only in the table of a watch

	named   bool          // listed in the configuration
	fresh   bool          // sent a message on the current connection
	seen    bool          // any message arrived on the current connection; in a watch, Told is from this node
	gaps    [7]uint32     // last intervals between messages in ms, oldest first; 0 if unknown
	unclear bool          // its state message was not understood
	step    uint8         // see noteAbsence
	retired bool          // it was retired, and has not been present since
	sighted time.Duration // listening time of the last run of a watch; 0 before the first
	present time.Duration // for how long paused sightings have found it present
	stored  durableState  // as last written to the file
}

// clone returns a copy that shares no memory with d.
func (d *device) clone() device {
	c := *d
	if d.Value != nil {
		c.Value = new(*d.Value)
	}
	return c
}

// addGap records an interval between two messages, and drops the oldest recorded interval.
func (d *device) addGap(ms uint32) {
	copy(d.gaps[:], d.gaps[1:])
	d.gaps[len(d.gaps)-1] = ms
}

// knownGaps appends the known intervals to an empty buffer, oldest first.
func (d *device) knownGaps(buffer []uint32) []uint32 {
	return slices.DeleteFunc(append(buffer, d.gaps[:]...), func(ms uint32) bool { return ms == 0 })
}

// Return describes a device that has recovered after a run reported it as missing.
type Return struct {
	Device string        `json:"device"`
	After  time.Duration `json:"after"`
}

// String returns a text such as `heater after 12m0s`.
func (x Return) String() string { return fmt.Sprintf("%s after %v", x.Device, x.After) }

const (
	// maxDevices limits the devices that match a wildcard.
	maxDevices = 100_000
	// maxReturned limits the recovered devices listed in a result.
	maxReturned = 1000
	// goneListed is the minimum time that a forgotten device stays listed after its last message.
	goneListed = 30 * 24 * time.Hour
)

// time reads the listening clock, which advances only while the probe can receive messages (see deviceTable). mu is
// held.
func (t *deviceTable) time(now time.Time) time.Duration {
	t.deducted = clock.Later(t.deducted, t.since)
	if !t.since.IsZero() && now.After(t.deducted) { // step by step, so that a reload cannot change the past
		t.listened -= t.maintained(t.deducted, now)
		t.deducted = now
	}
	return t.listened + t.connected(now)
}

// SetMaintenance tells the probe about maintenance windows, during which devices do not count as silent or absent. The
// callback returns how much of a given period is maintenance.
func (p *Probe) SetMaintenance(within func(from, to time.Time) time.Duration) {
	t := &p.listener.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.maintenance = within
}

// maintained returns how much of the time between since and now was maintenance. mu is held.
func (t *deviceTable) maintained(since, now time.Time) time.Duration {
	if t.maintenance == nil || !now.After(since) {
		return 0
	}
	return min(t.maintenance(since, now), now.Sub(since)) // the system clock may have jumped
}

// connected returns the age of the current connection, or 0 without one. mu is held.
func (t *deviceTable) connected(now time.Time) time.Duration {
	if t.since.IsZero() {
		return 0
	}
	return max(0, now.Sub(t.since))
}

// begin starts the listening clock (see deviceTable) when the probe has connected. The last argument lists the devices
// that the configuration requires.
func (t *deviceTable) begin(now time.Time, filter string, named []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setFilter(filter)
	t.since = now
	for name, d := range t.all {
		d.fresh = false
		d.seen = false
		d.named = false
		if d.Unheard && !slices.Contains(named, name) {
			t.endAbsence(name, d, NotSelected, now)
			delete(t.all, name)
		}
	}
	for _, name := range named {
		d := t.all[name]
		if d == nil {
			d = t.add(name, now)
		}
		d.named = true
		d.Gone = false // it must be there
	}
}

// end stops the listening clock, so that the time without a connection does not count as a device's silence.
func (t *deviceTable) end(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.listened = t.time(now)
	t.since = time.Time{}
}

// setFilter changes the filter. Devices that still match are kept under their new names. mu is held.
func (t *deviceTable) setFilter(filter string) {
	if t.filter == filter {
		return
	}
	before := t.filter
	old := t.all
	t.filter = filter
	t.all = map[string]*device{}
	t.gone = nil
	for was, d := range old {
		heard := topicOf(before, was)
		if !isDevice(filter, heard) {
			t.endAbsence(was, d, NotSelected, time.Now())
			continue
		}
		name := deviceName(filter, heard)
		if name != was && d.Reported {
			t.noteEnd(Match{Device: was}.Ending(NotSelected, "it is now called "+name, time.Now()))
		}
		t.all[name] = d
		if d.Gone {
			t.gone = append(t.gone, name)
		}
	}
	if len(t.all) == 0 {
		t.listened = 0
	}
}

// add adds a device. mu is held.
func (t *deviceTable) add(name string, now time.Time) *device {
	if t.all == nil {
		t.all = map[string]*device{}
	}
	d := &device{Listened: t.time(now), Unheard: true}
	t.all[strings.Clone(name)] = d // release the memory of the longer text
	return d
}

// remove marks a device as gone, whose report has been ended. mu is held.
func (t *deviceTable) remove(name string, d *device) {
	d.Gone = true
	t.gone = append(t.gone, name)
	t.removed = append(t.removed, name)
	if len(t.gone) <= 2*len(t.all)+100 {
		return
	}
	// Drop the names that have returned or were forgotten. A name that appears several times keeps its last position.
	var left []string
	seen := make(map[string]bool, len(t.all))
	for _, name := range slices.Backward(t.gone) {
		if d := t.all[name]; d != nil && d.Gone && !seen[name] {
			seen[name] = true
			left = append(left, name)
		}
	}
	slices.Reverse(left)
	t.gone = left
}

// stillMonitored expires a missing device if necessary, and reports whether the device is still monitored. The
// parameter missing is how long the device has been absent.
//
// A device expires in two steps. After ForgetAfter it is marked as forgotten, unless the configuration lists it. Later
// it is deleted from the table, unless it has a retained message. The table is locked.
func (p *Probe) stillMonitored(t *deviceTable, name string, d *device, now time.Time, missing time.Duration) bool {
	switch {
	case !d.Gone && !d.named && p.ForgetAfter > 0 && missing > p.ForgetAfter:
		p.end(t, name, d, Forgotten, now)
		t.remove(name, d)
	case d.Gone && !d.seen && t.connected(now) > backWithin && t.time(now)-d.Listened > goneListed:
		delete(t.all, name)
	}
	return !d.Gone
}

// makeRoom reports whether another device can be added. If necessary it deletes a forgotten one. mu is held.
func (t *deviceTable) makeRoom() bool {
	for len(t.all) >= maxDevices && len(t.gone) > 0 {
		if d := t.all[t.gone[0]]; d != nil && d.Gone {
			delete(t.all, t.gone[0])
		}
		t.gone = t.gone[1:]
	}
	return len(t.all) < maxDevices
}

// hear records a message from a device. It returns the device and the time since the device's previous message. The
// device is nil if it is new and the table is full. A retained message may be old, so it adds the device but does not
// count as activity. mu is held.
func (t *deviceTable) hear(name string, at time.Time, retained bool) (d *device, quiet time.Duration) {
	d = t.all[name]
	if d == nil {
		if !t.makeRoom() {
			t.tooMany = true
			return nil, 0
		}
		d = t.add(name, at)
		t.joined = append(t.joined, name)
	}
	d.Unheard = false
	d.seen = true
	if retained {
		d.Retained = true
		return d, 0
	}
	quiet = t.time(at) - d.Listened
	if d.Heard != 0 {
		quiet = time.Duration(at.UnixMilli()-d.Heard) * time.Millisecond
	}
	if d.Heard != 0 && d.fresh { // otherwise messages may have been missed in between
		d.addGap(uint32(min(max(quiet.Milliseconds(), 1), math.MaxUint32)))
	}
	d.fresh = true
	d.Heard = at.UnixMilli()
	d.Listened = t.time(at)
	return d, quiet
}

// revive resumes monitoring a device if it was forgotten. mu is held.
func (t *deviceTable) revive(name string, d *device) {
	if d.Gone {
		d.Gone = false
		d.Reported = false
		t.joined = append(t.joined, name)
	}
}

// noteRecovery records that a device is back, if a run had reported the device as missing. mu is held.
func (t *deviceTable) noteRecovery(name string, d *device, after time.Duration) {
	if d.Reported {
		d.Reported = false
		t.returned = append(t.returned, Return{name, max(after, 0).Round(time.Second)})
	}
}

// noteReturn is noteRecovery for a device whose message has arrived at the given time. It also states the end. mu is
// held.
func (t *deviceTable) noteReturn(name string, d *device, after time.Duration, at time.Time) {
	if d.Reported {
		until := time.UnixMilli(at.UnixMilli())
		t.noteEnd(Match{Device: name, Since: until.Add(-after).UTC()}.Ending(Recovered, "", until))
	}
	t.noteRecovery(name, d, after)
}

// usual returns the median interval between the last messages of a device, or 0 if unknown.
func (d *device) usual() time.Duration {
	known := d.knownGaps(make([]uint32, 0, len(d.gaps)))
	slices.Sort(known)
	if len(known) == 0 {
		return 0
	}
	return time.Duration(known[len(known)/2]) * time.Millisecond
}

// reportChanges adds two things to the run's result: the number of devices, and the changes since the last run. The
// parameter again is the label for recovered devices, such as "online again".
//
// The returned text describes the recovered devices, and is meant to be appended to an error message. The error is
// non-nil if there are too many devices. mu is held.
func (t *deviceTable) reportChanges(r *Run, devices int, again string) (back string, err error) {
	if t.tooMany = t.tooMany && devices >= maxDevices; t.tooMany {
		err = &failure{
			FailLimit,
			fmt.Sprintf("more than %d devices: new ones are not watched", maxDevices),
			"divide them among several probes, or remove those that no longer exist with `forget_after` or `myelin ctl probe forget`",
		}
	}
	joined := t.joined
	gone := t.removed
	returned := t.returned
	t.joined = nil
	t.removed = nil
	t.returned = nil
	r.reportEnds(t)
	r.facts.Devices = devices
	r.Result.Values["devices"] = float64(devices)
	r.Result.Values["devices_joined"] = float64(len(joined))
	r.Result.Values["devices_gone"] = float64(len(gone))
	var news []string
	if len(joined) > 0 {
		news = append(news, "new: "+listNames(joined))
	}
	if len(gone) > 0 {
		news = append(news, "gone: "+listNames(gone))
	}
	if len(returned) > 0 {
		slices.SortFunc(returned, func(a, b Return) int { return cmp.Compare(a.Device, b.Device) })
		news = append(news, again+": "+List(returned, maxNamed, Return.String))
		back = "; " + news[len(news)-1]
		r.Result.Returned = returned[:min(len(returned), maxReturned)]
	}
	r.Result.Message = strings.Join(news, "; ")
	return back, err
}

// missing sorts the names of the missing devices and returns them for Result.Silent. If the names have not changed
// since the last call, it returns the previous slice, so that the many results in memory share it. mu is held.
func (t *deviceTable) missing(names []string) []string {
	slices.Sort(names)
	if !slices.Equal(names, t.last) {
		t.last = names
	}
	return t.last
}

// reportMissing adds the missing devices to the result. since returns when an absence began, in Unix ms, or 0 if that
// is unknown. The table is locked.
func (r *Run) reportMissing(t *deviceTable, names []string, since func(*device) int64) {
	r.Result.Silent = t.missing(names)
	r.Result.SilentSince = make([]time.Time, len(names))
	for i, name := range r.Result.Silent {
		if ms := since(t.all[name]); ms != 0 {
			r.Result.SilentSince[i] = time.UnixMilli(ms).UTC()
		}
	}
}

// maxNamed is the maximum number of devices named in a message.
const maxNamed = 5

// listNames sorts names and formats the first maxNamed of them for a message.
func listNames(names []string) string {
	slices.Sort(names)
	return List(names, maxNamed, func(name string) string { return name })
}

// List returns a comma-separated list of items, each formatted by the callback. Items beyond the limit are replaced by
// "and N more".
func List[T any](all []T, limit int, text func(T) string) string {
	var first []string
	for _, x := range all[:min(len(all), limit)] {
		first = append(first, text(x))
	}
	s := strings.Join(first, ", ")
	if len(all) > limit {
		s += fmt.Sprintf(" and %d more", len(all)-limit)
	}
	return s
}
