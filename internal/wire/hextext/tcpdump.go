package hextext

import (
	"regexp"
	"strings"
	"time"
)

// Frame is a frame that tcpdump has printed.
type Frame struct {
	Time time.Time // zero if the text has no time of day
	Data []byte
}

var (
	// described matches the end of tcpdump's summary line for a frame, followed by the start of the frame's hex dump.
	described = regexp.MustCompile(` > \S+ .*\n\s+0x0000:  `)
	row       = regexp.MustCompile(`^\s+0x[0-9a-f]{4,}:  `)
	stamp     = regexp.MustCompile(`^(\d{4}-\d\d-\d\d )?(\d\d:\d\d:\d\d\.\d+) `)
)

// Tcpdump returns the frames in the output of tcpdump -x, -X, -xx or -XX. It returns no frames for any other text. If
// the timestamps have no date, the given time supplies the date of the first frame.
func Tcpdump(text string, now time.Time) (frames []Frame, err error) {
	if !strings.Contains(text, "0x0000:  ") || !described.MatchString(text) {
		return nil, nil
	}
	var (
		r  reader
		at time.Time
	)
	for line := range strings.SplitSeq(text, "\n") {
		r.line++
		if m := stamp.FindStringSubmatch(line); m != nil {
			before := at
			if m[1] == "" {
				m[1] = now.Format("2006-01-02 ")
			}
			at, _ = time.ParseInLocation(time.DateTime, m[1]+m[2], now.Location()) // a wrong time is none
			if !at.IsZero() && before.Sub(at) > 12*time.Hour {                     // midnight has passed
				at = at.AddDate(0, 0, 1)
				now = now.AddDate(0, 0, 1)
			}
		} else if row.MatchString(line) {
			if err := r.add(line); err != nil {
				return nil, err
			}
			if len(frames) == len(r.blocks) {
				frames = append(frames, Frame{Time: at})
			}
			frames[len(r.blocks)].Data = r.block
		}
	}
	return frames, nil
}
