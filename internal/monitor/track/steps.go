package track

import (
	"math/bits"
	"time"
)

// A crash must not forget how long a device has been absent, and an SD card must not be written at each run. So an
// absence that is not reported yet advances in steps, and each step is written to the file (see Durable).

const (
	// stepsToLimit is the number of steps in the time that a device may be absent.
	stepsToLimit = 10
	// firstStep is the age of the connection at its first step. Each doubling of the age is another step, so that an
	// absence also grows while the program crashes again and again.
	firstStep = 10 * time.Second
)

// NoteAbsence sets the step of a device that has been absent for some time, and may be absent for limit.
func (c *listeningClock) NoteAbsence(e *Entry, absent, limit time.Duration, now time.Time) {
	e.step = 0
	if absent <= 0 || limit < stepsToLimit || e.Reported || e.Gone {
		return
	}
	ofLimit := min(absent/(limit/stepsToLimit), stepsToLimit)
	ofConnection := bits.Len64(uint64(c.ConnectedFor(now) / firstStep))
	e.step = uint8(1 + int(ofLimit) + ofConnection)
}

// NoteSilence is like NoteAbsence for a device that is quiet between its messages. It counts only a silence that is
// unusual for the device.
func (c *listeningClock) NoteSilence(e *Entry, quiet, limit time.Duration, now time.Time) {
	normal := 2 * e.UsualInterval()
	if normal == 0 && e.fresh {
		normal = limit / 2
	}
	if quiet <= normal {
		quiet = 0
	}
	c.NoteAbsence(e, quiet, limit, now)
}

// Grace returns how much longer than normal a device may be silent after the probe has reconnected. The probe may have
// missed a message while disconnected, so it allows one more of the device's usual intervals. The argument caps the
// result.
func (e *Entry) Grace(silent time.Duration) time.Duration {
	if e.fresh || e.Reported {
		return 0
	}
	return min(e.UsualInterval(), silent)
}
