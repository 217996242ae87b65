package watch

import "slices"

// A gateway may send the availability of a device once a year. A node that has joined since, or has lost its last
// values, lacks that message. So a watch stores what it was told, and goes by that until the source speaks again.

// Availability is what a node knows of the sources that say whether a device is available.
type Availability struct {
	Source  string   // the one that has decided the device's state, or ""
	Lacking []string // those without a value, whose next message the node will hear
}

// told is the last state that a source of availability has given to a watched device. It is stored.
type told struct {
	Source  string `json:"source"`
	Offline bool   `json:"offline,omitempty"`
}

// recallAvailability completes a sighting for which the node lacks a value, and otherwise remembers it. A value that
// this node has had is not lacking: it was removed.
func (d *device) recallAvailability(x *Sighting) {
	switch a := x.Availability; {
	case a == nil:
	case d.Seen || !slices.Contains(a.Lacking, d.Told.Source) || (a.Source != "" && !d.Told.Offline):
		d.Told = told{a.Source, a.Source != "" && !x.Present}
		d.Seen = true
	case d.Told.Offline:
		x.Present = false
		x.Alive = false
		x.OnlySilent = false
		x.Seen = "that is its last known state; its availability is unknown on this node"
	default:
		x.Present = true
	}
}
