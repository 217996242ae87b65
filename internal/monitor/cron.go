package monitor

import (
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// parseCron parses a cron expression. In a time zone with daylight saving time, an expression with fixed hours runs
// exactly once for each time of day, following RFC 5545, 3.3.5: a time that the clock skips is moved forward by the
// length of the gap, and a time that occurs twice counts only the first time. Expressions that run every hour or every
// few minutes follow elapsed time instead.
func parseCron(expression string) (cron.Schedule, error) {
	c, err := cron.ParseStandard(expression)
	s, ok := c.(*cron.SpecSchedule)
	if err != nil || !ok || s.Location == time.Local || runsEveryHour(expression) { // UTC is the default
		return c, err
	}
	w := wallClock{*s, s.Location}
	w.times.Location = time.UTC
	return w, nil
}

// runsEveryHour reports whether an expression runs every hour or more often.
func runsEveryHour(expression string) bool {
	f := strings.Fields(expression)
	if len(f) > 0 && strings.Contains(f[0], "=") { // time zone
		f = f[1:]
	}
	if len(f) < 2 {
		return len(f) == 1 && f[0] == "@hourly"
	}
	return strings.HasPrefix(f[0], "*") || f[1] == "*"
}

// wallClock is a schedule for fixed times of day in a time zone.
type wallClock struct {
	times cron.SpecSchedule // local times, represented as UTC
	place *time.Location
}

// Next implements cron.Schedule.
func (w wallClock) Next(t time.Time) time.Time {
	var best, first time.Time
	shown := t.UTC().Add(w.offset(t))
	for x := w.times.Next(shown.Add(-w.skipped(t))); !x.IsZero(); x = w.times.Next(x) {
		if !first.IsZero() && !x.Before(first.Add(w.skipped(best))) {
			// A skipped time moves forward by the gap at most, so no later x can come before best.
			break
		}
		if at := w.moment(x); at.After(t) && (best.IsZero() || at.Before(best)) {
			best = at
			if first.IsZero() {
				first = x
			}
		}
	}
	return best
}

func (w wallClock) offset(t time.Time) time.Duration {
	_, seconds := t.In(w.place).Zone()
	return time.Duration(seconds) * time.Second
}

// aDay is longer than the UTC offset of any time zone.
const aDay = 24 * time.Hour

// skipped returns how far the zone's clocks jump forward near the time t, as they do when daylight saving time starts.
func (w wallClock) skipped(t time.Time) time.Duration {
	return max(0, w.offset(t.Add(aDay))-w.offset(t.Add(-aDay)))
}

// moment returns the time at which the local clock shows x.
func (w wallClock) moment(x time.Time) time.Time {
	before := w.offset(x.Add(-aDay))
	after := w.offset(x.Add(aDay))
	a := x.Add(-before)
	b := x.Add(-after)
	if w.offset(a) != before && w.offset(b) == after {
		return b
	}
	return a
}
