package probe

import (
	"math/bits"
	"time"
)

// A crash must not forget how long a device has been absent, and an SD card must not be written at each run. So an
// absence that is not reported yet advances in steps, and each step is written to the file (see durableState).

const (
	// stepsToLimit is the number of steps in the time that a device may be absent.
	stepsToLimit = 10
	// firstStep is the age of the connection at its first step. Each doubling of the age is another step, so that an
	// absence also grows while the program crashes again and again.
	firstStep = 10 * time.Second
)

// noteAbsence sets the step of a device that has been absent for some time, and may be absent for limit. mu is held.
func (t *deviceTable) noteAbsence(d *device, absent, limit time.Duration, now time.Time) {
	d.step = 0
	if absent <= 0 || limit < stepsToLimit || d.Reported || d.Gone {
		return
	}
	ofLimit := min(absent/(limit/stepsToLimit), stepsToLimit)
	ofConnection := bits.Len64(uint64(t.connected(now) / firstStep))
	d.step = uint8(1 + int(ofLimit) + ofConnection)
}

// noteSilence is like noteAbsence for a device that is quiet between its messages. It counts only a silence that is
// unusual for the device. mu is held.
func (t *deviceTable) noteSilence(d *device, quiet, limit time.Duration, now time.Time) {
	normal := 2 * d.usual()
	if normal == 0 && d.fresh {
		normal = limit / 2
	}
	if quiet <= normal {
		quiet = 0
	}
	t.noteAbsence(d, quiet, limit, now)
}
