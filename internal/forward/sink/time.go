package sink

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

// compileZone reads the setting time_zone.
func (s *sink) compileZone() {
	s.zone = time.Local
	if s.TimeZone == "" {
		return
	}
	if fixed, err := time.Parse("-07:00", s.TimeZone); err == nil {
		_, offset := fixed.Zone()
		s.zone = time.FixedZone(s.TimeZone, offset)
		return
	}
	zone, err := time.LoadLocation(s.TimeZone)
	if err != nil || zone == time.Local {
		s.wrong("time_zone", fault.Quote(s.TimeZone)+" is not a valid time zone",
			`write a case-sensitive name such as Europe/Berlin or UTC, or a fixed offset such as "+01:00"`)
		return
	}
	s.zone = zone
}

// leastTimestamp is the earliest Unix time that is accepted, in September 2001. A number that gives an earlier time, in
// any unit, is assumed to be a device's uptime, or to count from the year 2000.
const leastTimestamp = 1e9

// readTime parses v as a time, and makes it the time of r. zone applies if v is a date without a time zone.
func (r *record) readTime(v any, zone *time.Location) error {
	text, _ := asText(v) // a value without a text is no time either
	count, notNumber := strconv.ParseFloat(text, 64)
	var at time.Time
	if notNumber == nil {
		at = sinceEpoch(text, count)
	} else {
		at, r.zoneless = parseDate(text, zone)
	}
	if at.Year() < 1900 || at.Year() > 2261 {
		return reject("time: %s is neither a time in RFC 3339 nor one since 1970 in s, ms, µs or ns", fault.Quote(text))
	}
	switch v.(type) {
	case time.Time: // calculated from the variable time, so the device has not stated it
		r.at = at
		return nil
	case float64: // the finer digits are rounding errors
		at = at.Round(time.Microsecond)
	}
	if r.zoneless {
		at = nearestOccurrence(at, r.Time)
	}
	countsFromStart := notNumber == nil && at.Unix() < leastTimestamp
	r.setOwnTime(at, countsFromStart || reading.IsClockUnset(at))
	return nil
}

// setOwnTime sets the time of r to the timestamp that the device has sent. If the device's clock is not set, the
// message's arrival time is used instead.
func (r *record) setOwnTime(at time.Time, unsetClock bool) {
	r.at = at
	r.ownTime = !unsetClock
	r.unsetClock = unsetClock
	if unsetClock {
		r.at = r.Time
	}
}

// sinceEpoch parses text as a Unix time. It tries seconds, milliseconds, microseconds and nanoseconds, and uses the
// first unit that gives a year before 2262. It returns the zero time if no unit fits. The parameter count is the same
// value as text, already parsed as a float.
func sinceEpoch(text string, count float64) time.Time {
	for unit := int64(1e9); unit >= 1 && count >= 0; unit /= 1000 {
		if count*float64(unit) >= math.MaxInt64 {
			continue
		}
		// The two parts are read apart, because a float has too few digits for both.
		before, after, _ := strings.Cut(text, ".")
		whole, err := strconv.ParseInt(before, 10, 64)
		if err != nil || strings.ContainsAny(after, "eE") {
			return time.Unix(0, int64(count*float64(unit))).Round(time.Microsecond)
		}
		fraction, _ := strconv.ParseFloat("0."+after, 64) // these are digits
		return time.Unix(0, whole*unit+int64(math.Round(fraction*float64(unit))))
	}
	return time.Time{}
}

// parseDate parses a date with a time of day, and returns the zero time on failure. If the text names no time zone, the
// given zone is used and zoneless is true.
func parseDate(text string, zone *time.Location) (_ time.Time, zoneless bool) {
	text = strings.Replace(text, " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700"} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, false
		}
	}
	at, err := time.ParseInLocation("2006-01-02T15:04:05", text, zone)
	return at, err == nil
}

// nearestOccurrence resolves a local time in the hour that repeats when daylight saving time ends. It returns the
// occurrence that is closer to the message's arrival. Other times are returned unchanged.
func nearestOccurrence(at, arrival time.Time) time.Time {
	_, offset := at.Zone()
	for _, distance := range []time.Duration{-3 * time.Hour, 3 * time.Hour} {
		_, otherOffset := at.Add(distance).Zone()
		other := at.Add(time.Duration(offset-otherOffset) * time.Second)
		_, actualOffset := other.Zone()
		if actualOffset == otherOffset && other.Sub(arrival).Abs() < at.Sub(arrival).Abs() {
			return other
		}
	}
	return at
}

// describeZone returns the line of a preview that says how a time without a zone is read.
func (s *sink) describeZone(r *record) string {
	zone := cmp.Or(s.TimeZone, "the zone of this machine (time_zone names another)")
	return "# reads " + r.at.Format(time.DateTime) + " in " + zone + ": " + r.at.UTC().Format(time.RFC3339Nano)
}
