package watch

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// absentFor returns for how long a device has been gone, in whole seconds.
func (d *device) absentFor(now time.Time) time.Duration {
	return time.Duration(max(0, now.UnixMilli()-d.Away)/1000) * time.Second
}

// absence describes how long a device has been offline, as far as known.
func (d *device) absence(name string, now time.Time) string {
	away := d.absentFor(now)
	switch {
	case d.Unheard:
		return name + " (never heard)"
	case d.Longer && away == 0:
		return name
	case d.Longer:
		return fmt.Sprintf("%s for more than %v", name, away)
	}
	return fmt.Sprintf("%s for %v", name, away)
}

// absenceSentence returns a full sentence that says how long a device has been absent. It is used when a probe has only
// one device. state is "offline" or "silent".
func (d *device) absenceSentence(name, state string, now time.Time) string {
	away := d.absentFor(now)
	length := roundedDown(away)
	switch {
	case d.Unheard:
		return name + " has never been heard"
	case d.Longer && away == 0:
		length = "an unknown time"
	case d.Longer:
		length = "more than " + length
	}
	return fmt.Sprintf("%s has been %s for %s", name, state, length)
}

// roundedDown returns a duration in one unit, such as "3 minutes".
func roundedDown(d time.Duration) string {
	switch {
	case d < time.Second:
		return "less than a second"
	case d < time.Minute:
		return phrase.Count(int(d.Seconds()), "second")
	case d < 2*time.Hour:
		return phrase.Count(int(d.Minutes()), "minute")
	case d < 48*time.Hour:
		return phrase.Count(int(d.Hours()), "hour")
	}
	return phrase.Count(int(d.Hours()/24), "day")
}
