package track

import (
	"slices"
	"time"
)

// Entry is what every kind knows about a device. The entry of a kind embeds it first, because its fields come first in
// the file. Times are Unix ms.
type Entry struct {
	Heard    int64         `json:"heard,omitempty"`    // time of the last message; 0 if there was none
	Away     int64         `json:"away,omitempty"`     // start of the device's trouble; 0 without any
	Listened time.Duration `json:"listened,omitempty"` // listening time of the last message, or when it became known
	Reported bool          `json:"reported,omitempty"` // a run has reported the trouble
	Gone     bool          `json:"gone,omitempty"`     // forgotten; it is kept so that its retained message does not add it again
	Longer   bool          `json:"longer,omitempty"`   // the trouble began before the device became known
	Retained bool          `json:"retained,omitempty"` // had a retained message, so there should be one
	Unheard  bool          `json:"unheard,omitempty"`  // not even a retained message was received

	Named bool `json:"-"` // listed in the configuration
	Seen  bool `json:"-"` // any message arrived on the current connection

	fresh bool      // sent a message on the current connection
	step  uint8     // see NoteAbsence
	gaps  [7]uint32 // last intervals between messages in ms, oldest first; 0 if unknown
}

// Device is a pointer to the entry of a kind. The table copies entries by assignment, and stores them as JSON.
type Device[E any] interface {
	*E
	entry() *Entry
	// HasChanged reports whether the file lacks something that a crash must not lose.
	HasChanged() bool
	// MarkStored notes that the file has the entry as it is now.
	MarkStored()
	// IsOver reports whether a stored entry only cancels the earlier ones of its name.
	IsOver() bool
}

func (e *Entry) entry() *Entry { return e }

// Durable is the part of an Entry that a crash must not lose. Compare it with its value at the last write.
type Durable struct {
	unheard, reported, gone bool
	step                    uint8
}

// Durable returns the present value.
func (e *Entry) Durable() Durable { return Durable{e.Unheard, e.Reported, e.Gone, e.step} }

// addGap records an interval between two messages, and drops the oldest recorded interval.
func (e *Entry) addGap(ms uint32) {
	copy(e.gaps[:], e.gaps[1:])
	e.gaps[len(e.gaps)-1] = ms
}

// knownGaps appends the known intervals to an empty buffer, oldest first.
func (e *Entry) knownGaps(buffer []uint32) []uint32 {
	return slices.DeleteFunc(append(buffer, e.gaps[:]...), func(ms uint32) bool { return ms == 0 })
}

// UsualInterval returns the median interval between the last messages of a device, or 0 if unknown.
func (e *Entry) UsualInterval() time.Duration {
	known := e.knownGaps(make([]uint32, 0, len(e.gaps)))
	slices.Sort(known)
	if len(known) == 0 {
		return 0
	}
	return time.Duration(known[len(known)/2]) * time.Millisecond
}
