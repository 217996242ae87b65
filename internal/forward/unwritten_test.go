package forward

import (
	"testing"
	"time"
)

func TestSinkThatDropsEveryReading(t *testing.T) {
	began := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, x := range map[string]struct {
		wrote    bool
		messages int
		pause    time.Duration
		want     string
	}{
		"a new sink":            {false, 50, time.Second, "tentative"},
		"a few messages":        {false, 49, time.Minute, "unknown"},
		"a burst":               {false, 1000, time.Millisecond, "unknown"},
		"a slow sensor":         {false, 25, time.Hour, "lost"},
		"chatter for a night":   {true, 1000, time.Minute, "over"},
		"a changed format":      {true, 1500, time.Minute, "lost"},
		"a rare status message": {true, 9, 24 * time.Hour, "over"},
	} {
		var u unwritten
		if x.wrote {
			u.lastWrite = began
		}
		for i := range x.messages {
			u.missed.add(began.Add(time.Duration(i) * x.pause))
		}
		got := "unknown"
		switch l := u.loss("s"); {
		case l.Over:
			got = "over"
		case l.Tentative:
			got = "tentative"
		case l.Cause.What != "":
			got = "lost"
		}
		if got != x.want {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
}
